"""Tests of install logic that needs no cluster: ownership, user-set values, diffs and finding levels."""

import base64
from typing import Any

import pytest

from steps.clients.s3.settings import SECRET
from steps.core.errors import BadParameters
from tiphys.doctor import check_controllers, findings
from tiphys.errors import ToolError
from tiphys.install import applyset, credentials, diff, order, pack, plan, upstream
from tiphys.install.ready import unready

Object = dict[str, Any]


def config_map(owners: dict[str, list[str]], **data: str) -> Object:
    fields = [
        {"manager": manager, "fieldsV1": {"f:data": {f"f:{key}": {} for key in keys}}}
        for manager, keys in owners.items()
    ]
    meta = {"name": "tiphys-settings", "managedFields": fields}
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": meta, "data": data}


def test_applyset_id_matches_kubectl() -> None:
    # The parent object and its expected ID come from kubectl's own tests.
    assert applyset.set_id("test", "my-set", "Secret") == "applyset-0eFHV8ySqp7XoShsGvyWFQD3s96yqwHmzc4e0HR1dsY-v1"
    assert applyset.set_id("other") != applyset.set_id("tiphys")


def test_kinds_are_read_back_from_the_parent() -> None:
    kinds = {("", "Secret"), ("rbac.authorization.k8s.io", "Role"), ("argoproj.io", "Sensor")}
    assert applyset.kinds_of(applyset.parent("tiphys", kinds, {})) == kinds
    assert applyset.kinds_of(None) == set()


def test_owned_object_with_inherited_labels_is_not_pruned() -> None:
    bus = applyset.member({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "eventbus-default"}}, "tiphys")
    assert applyset.is_member(bus, "tiphys")
    assert not applyset.is_member(bus, "other")
    bus["metadata"]["ownerReferences"] = [{"kind": "EventBus", "name": "default"}]
    assert not applyset.is_member(bus, "tiphys")


def test_value_set_by_another_manager_is_kept() -> None:
    wanted = config_map({}, drills="on", limit="4")
    live = config_map({"tiphys": ["limit"], "kubectl-patch": ["drills"]}, drills="off", limit="3")
    kept, left = plan.without_foreign_values(wanted, live)
    assert kept["data"] == {"limit": "4"}, "a key that only Tiphys manages must be updated"
    assert left == ("drills: 'off'",)
    assert plan.without_foreign_values(wanted, None) == (wanted, ())
    assert (
        plan.without_foreign_values(wanted, config_map({"tiphys": ["drills", "limit"]}, drills="off", limit="3"))[0]
        == wanted
    )


def test_diff_omits_secret_values_and_unchanged_objects() -> None:
    def secret(value: str) -> Object:
        return {"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"}, "data": {"token": value}}

    kept = config_map({}, a="1")
    changes = [
        plan.Change(plan.CHANGE, secret("bmV3"), secret("b2xk"), {**secret("bmV3"), "type": "Opaque"}),
        plan.Change(plan.KEEP, kept, kept, kept),
        plan.Change(plan.CREATE, config_map({}, a="2"), None, config_map({}, a="2")),
        plan.Change(plan.DELETE, kept, kept, {}),
    ]
    text = "\n".join(diff.lines(changes))
    assert "bmV3" not in text and "b2xk" not in text
    assert "+type: Opaque" in text
    assert text.count("ConfigMap/tiphys-settings") == 2


def test_objects_that_start_runs_are_applied_last() -> None:
    objects = pack.load(pack.InstallOptions(("production",)), "tiphys").objects
    kinds = [item["kind"] for item in objects]
    assert kinds[0] == "Namespace" and kinds[-1] == "CronWorkflow"
    positions = {kind: kinds.index(kind) for kind in kinds}
    for before, after in (("Role", "RoleBinding"), ("RoleBinding", "EventSource"), ("WorkflowTemplate", "Sensor")):
        assert positions[before] < positions[after]
    assert set(kinds) <= set(order._ORDER), "every kind must have a position in the apply order"


@pytest.mark.parametrize(
    ("source", "environment", "stdin"),
    [
        ("env", {"AWS_ACCESS_KEY_ID": "k"}, ""),
        ("env", {}, ""),
        ("stdin", {}, "one\n"),
        ("stdin", {}, "1\n2\n3\n4\n"),
    ],
)
def test_missing_s3_keys_are_an_error(source: str, environment: dict[str, str], stdin: str) -> None:
    with pytest.raises(ToolError):
        credentials.keys(source, environment, stdin)


def test_s3_keys_are_read_from_the_environment_or_stdin() -> None:
    environment = {"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b", "AWS_SESSION_TOKEN": "c"}
    assert credentials.keys("env", environment, "") == {"access_key": "a", "secret_key": "b", "token": "c"}
    assert credentials.keys("stdin", {}, "a\nb\n") == {"access_key": "a", "secret_key": "b"}
    assert credentials.keys("none", environment, "") == {}


def test_s3_settings_become_a_secret_and_an_artifact_repository() -> None:
    s3 = credentials.S3("reports", "http://minio.s3:9000", "eu-1", "KEY", "HIDDEN")
    secret, config = credentials.s3_objects(s3, own_repository=False)
    assert secret["metadata"]["name"] == SECRET
    data = {key: base64.b64decode(value).decode() for key, value in secret["data"].items()}
    assert data["secretKey"] == "HIDDEN" and data["endpoint"] == "http://minio.s3:9000" and "caBundle" not in data
    assert "HIDDEN" not in str(config) and "HIDDEN" not in repr(s3)
    text = config["data"]["default"]
    assert "endpoint: minio.s3:9000" in text.replace('"', "") and "insecure: true" in text
    assert s3.port == 9000 and credentials.S3("b").port == 443
    assert (
        "useSDKCreds: true"
        in credentials.s3_objects(credentials.S3("reports"), own_repository=False)[1]["data"]["default"]
    )
    with pytest.raises(BadParameters):
        credentials.S3("reports", "minio:9000").settings()


def test_webhook_tokens_are_long_and_unique() -> None:
    route = {"authSecret": {"name": "tiphys-webhook", "key": "token"}}
    source = {"kind": "EventSource", "metadata": {"namespace": "tiphys"}, "spec": {"webhook": {"backup": route}}}
    [item], [other] = credentials.generated_secrets([source]), credentials.generated_secrets([source])
    assert item["data"]["token"] != other["data"]["token"]
    assert len(base64.b64decode(item["data"]["token"])) >= 32


@pytest.mark.parametrize(
    ("text", "version"),
    [
        ("quay.io/argoproj/workflow-controller:v4.1.2", (4, 1, 2)),
        ("localhost:5000/argo-events:v1.9", (1, 9)),
        ("container-registry.oracle.com/mysql/community-operator:9.1.0-2.2.2", (9, 1, 0)),
        ("quay.io/x:v4.1.2@sha256:0123456789", (4, 1, 2)),
        ("v1.36.3+local", (1, 36, 3)),
        ("quay.io/argoproj/workflow-controller:latest", None),
        ("localhost:5000/argo-events", None),
    ],
)
def test_versions_are_read_from_images(text: str, version: tuple[int, ...] | None) -> None:
    assert upstream.parsed(text) == version


def test_watched_namespaces_are_read_from_controller_arguments() -> None:
    assert check_controllers.watched_namespaces({"args": ["--namespaced"]}, "argo") == {"argo"}
    assert check_controllers.watched_namespaces({"args": ["--namespaced", "--managed-namespace", "dba"]}, "argo") == {
        "dba"
    }
    assert check_controllers.watched_namespaces({"args": ["controller", "--managed-namespace=a,b"]}, "argo") == {
        "a",
        "b",
    }
    assert check_controllers.watched_namespaces({"command": ["workflow-controller"]}, "argo") == set()


@pytest.mark.parametrize(
    ("source", "watched"),
    [
        ({"value": "a, b,"}, {"a", "b"}),
        ({"value": ""}, set()),
        ({"value": " , "}, set()),
        ({"value": "$(POD_NAMESPACE)"}, set()),
        ({"valueFrom": {"configMapKeyRef": {"name": "operator", "key": "namespaces"}}}, set()),
    ],
)
def test_watched_namespaces_are_read_from_the_operators_variable(source: dict[str, object], watched: set[str]) -> None:
    container = {"env": [{"name": "OPERATOR_NAMESPACES", **source}]}
    assert check_controllers.watched_namespaces(container, "mysql-operator") == watched


def test_controller_is_recognized_by_its_image_and_arguments() -> None:
    def container(image: str, *args: str) -> Object:
        return {"image": image, "args": list(args)}

    assert check_controllers.is_controller(
        upstream.EVENTS, container("quay.io/argoproj/argo-events:v1.9.11", "controller")
    )
    assert not check_controllers.is_controller(
        upstream.EVENTS, container("quay.io/argoproj/argo-events:v1", "webhook-service")
    )
    assert not check_controllers.is_controller(upstream.MYSQL, container("quay.io/prometheus/prometheus-operator:v1"))
    assert check_controllers.is_controller(upstream.MYSQL, container("x/mysql/community-operator:9.1.0-2.2.2"))


def test_worst_finding_determines_the_exit_code() -> None:
    fine, warn, bad = (findings.Finding("x", level, "") for level in ("ok", "warning", "error"))
    assert findings.worst([]) == "ok"
    assert [findings.EXIT_CODES[findings.worst(some)] for some in ([fine], [fine, warn], [bad, warn])] == [0, 30, 31]


def test_unready_reports_the_false_condition() -> None:
    ready = {"type": "Deployed", "status": "True"}
    waits = {"type": "Configured", "status": "False", "message": "no bus"}
    assert unready({"status": {"conditions": [ready]}}) == ""
    assert unready({"status": {"conditions": [ready, waits]}}) == "Configured: no bus"
    assert unready({}) != ""
