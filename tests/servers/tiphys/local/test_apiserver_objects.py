"""Tests of object validation, updates, deletion and listing, over plain HTTP and with the official client."""

import base64
import http.client
import json
import urllib.error
import urllib.request
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

import pytest
from kubernetes import client, config
from kubernetes.client.rest import ApiException

from tests.help.local.apiserver import ApiServer, ApiServerProcess, pod, tls_context

pytestmark = pytest.mark.variation

NAMESPACE = "default"


@pytest.fixture(scope="module")
def api_client(api: ApiServer) -> Iterator[client.ApiClient]:
    created = config.new_client_from_config(str(api.settings.kubeconfig))
    yield created
    created.close()
    assert "Traceback" not in api.log()


@pytest.fixture
def core(api_client: client.ApiClient) -> Iterator[client.CoreV1Api]:
    created = client.CoreV1Api(api_client)
    yield created
    for item in created.list_namespaced_pod(NAMESPACE).items:
        if item.metadata.finalizers:
            created.patch_namespaced_pod(item.metadata.name, NAMESPACE, {"metadata": {"finalizers": None}})
        created.delete_namespaced_pod(item.metadata.name, NAMESPACE, grace_period_seconds=0)


def status_of(response: tuple[int, bytes]) -> tuple[int, str, str]:
    message = json.loads(response[1])
    assert message["kind"] == "Status" and message["code"] == response[0]
    return response[0], message["reason"], message["message"]


def running(core: client.CoreV1Api, name: str, **spec: Any) -> Any:
    core.create_namespaced_pod(NAMESPACE, pod(name, NAMESPACE, nodeName="node-1", **spec))
    ready = {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}
    return core.patch_namespaced_pod_status(name, NAMESPACE, {"status": ready})


# --- authentication and request validation


@pytest.mark.parametrize("token", ["", "wrong", "ü"])
def test_request_with_an_invalid_token_gets_401(api: ApiServer, token: str) -> None:
    for path in ("/readyz", "/api", "/api/v1/namespaces", "/nothing"):
        assert status_of(api.request("GET", path, token=token.encode().decode("latin-1")))[0] == 401


def test_missing_or_non_bearer_authorization_gets_401(api: ApiServer) -> None:
    for given in ({"Authorization": ""}, {"Authorization": api.token()}, {"Authorization": "Basic eDp5"}):
        assert status_of(api.request("GET", "/api/v1/namespaces", headers=given))[0] == 401
    with pytest.raises(urllib.error.HTTPError, match="401") as error:
        urllib.request.urlopen(api.settings.api_url + "/api", timeout=60)
    error.value.close()


def test_authorization_header_with_invalid_utf8_gets_401(api: ApiServer) -> None:
    connection = http.client.HTTPConnection(api.settings.api_host, api.settings.api_port, timeout=60)
    connection.request("GET", "/api", headers={"Authorization": b"Bearer \xff\xfe"})  # type: ignore[dict-item]
    assert connection.getresponse().status == 401
    connection.close()


def test_token_and_store_are_readable_only_by_the_owner(tmp_path: Path) -> None:
    with ApiServerProcess(tmp_path) as server:
        files = ("admin.token", "apiserver.db", "apiserver.db-wal", "kubeconfig")
        for name in (*files, f"apiserver-{server.settings.api_host}.key"):
            assert (server.home / name).stat().st_mode & 0o077 == 0, name


def test_certificate_is_valid_for_the_server_address(api: ApiServer) -> None:
    request = urllib.request.Request(
        api.settings.api_tls_url + "/version", headers={"Authorization": f"Bearer {api.token()}"}
    )
    with urllib.request.urlopen(request, context=tls_context(api.settings), timeout=60) as response:
        assert json.load(response)["gitVersion"].startswith("v1.")


@pytest.mark.parametrize(
    ("body", "code", "message"),
    [
        (b"{", 400, "not valid JSON"),
        (b"", 400, "no body"),
        (b"[]", 400, "must be an object"),
        (b'{"metadata": {"name": "a"}, "data": {"x": NaN}}', 400, "NaN is not a JSON number"),
        (b'{"metadata": {"name": "a"}, "data": {"x": "\\ud800"}}', 400, "not valid JSON"),
        (b"[" * 100_000, 400, "nested too deeply"),
        (b'{"metadata": 3}', 400, "metadata must be an object"),
        (b'{"kind": "Pod", "metadata": {"name": "a"}}', 400, "kind in the data"),
        (b'{"metadata": {"name": "a", "namespace": "other"}}', 400, "does not match the namespace"),
        (b'{"metadata": {}}', 422, "name or generateName is required"),
        (b'{"metadata": {"name": "A_b"}}', 422, "lowercase RFC 1123 subdomain"),
        (b'{"metadata": {"name": 7}}', 422, "metadata.name"),
        (b'{"metadata": {"name": "' + b"a" * 254 + b'"}}', 422, "no more than 253"),
        (b'{"metadata": {"name": "a", "labels": {"x": "-"}}}', 422, "a valid label must be"),
        (b'{"metadata": {"name": "a", "labels": {"x": 1}}}', 422, "must be a string"),
        (b'{"metadata": {"name": "a", "labels": [1]}}', 422, "must be an object"),
        (b'{"metadata": {"name": "a", "annotations": {"a/b/c": "x"}}}', 422, "metadata.annotations"),
        (b'{"metadata": {"name": "a"}, "data": {"x": 1}}', 422, "quote it in YAML"),
        (b'{"metadata": {"name": "a"}, "data": {"x": "' + b"y" * 1_100_000 + b'"}}', 422, "Too long"),
        (b'{"metadata": {"name": "a"}, "data": {"x": "' + b"y" * 3_200_000 + b'"}}', 413, "too large"),
    ],
    ids=lambda value: f"{len(value)} bytes" if isinstance(value, bytes) else None,
)
def test_invalid_body_is_rejected_with_the_reason(api: ApiServer, body: bytes, code: int, message: str) -> None:
    seen = status_of(api.request("POST", f"/api/v1/namespaces/{NAMESPACE}/configmaps", body))
    assert seen[0] == code and message in seen[2], seen


@pytest.mark.parametrize(
    ("method", "path", "code"),
    [
        ("GET", "/api/v1/namespaces/default/unknowns", 404),
        ("GET", "/apis/apps/v2/deployments", 404),
        ("GET", "/api/v1/pods/name-without-namespace", 404),
        ("GET", "/api/v1/namespaces/default/pods/none/portforward", 404),
        ("GET", "/api/v1/namespaces/default/workflows", 404),
        ("PUT", "/api/v1/namespaces/default/pods", 405),
        ("POST", "/api", 405),
        ("PATCH", "/api/v1/namespaces/default/configmaps/a", 415),
        ("GET", "/api/v1/pods?labelSelector=a+b+c", 400),
        ("GET", "/api/v1/pods?fieldSelector=spec.unknown%3D1", 400),
        ("GET", "/api/v1/pods?limit=many", 400),
        ("GET", "/api/v1/pods?limit=1&continue=garbage", 400),
        ("GET", "/api/v1/pods?watch=1&resourceVersion=garbage", 400),
        ("DELETE", "/api/v1/namespaces/default/pods/none?propagationPolicy=Sideways", 400),
    ],
)
def test_invalid_request_returns_a_status_object(api: ApiServer, method: str, path: str, code: int) -> None:
    body = b"{}" if method in ("PUT", "PATCH", "POST") else None
    assert status_of(api.request(method, path, body))[0] == code


# --- create, update, status


def test_server_overwrites_system_metadata_on_create(core: client.CoreV1Api) -> None:
    wanted = pod("a", NAMESPACE)
    wanted["metadata"] |= {
        "uid": "mine",
        "resourceVersion": "7",
        "generation": 9,
        "creationTimestamp": "2001-01-01T00:00:00Z",
    }
    wanted["status"] = {"phase": "Running"}
    created = core.create_namespaced_pod(NAMESPACE, wanted)
    assert created.metadata.uid != "mine" and created.metadata.resource_version != "7"
    assert created.metadata.generation == 1 and created.metadata.creation_timestamp.year > 2001
    assert created.status.phase == "Pending"
    assert created.spec.restart_policy == "Always" and created.spec.termination_grace_period_seconds == 30
    named = [
        core.create_namespaced_pod(NAMESPACE, {**wanted, "metadata": {"generateName": "run-"}}).metadata.name
        for _ in range(5)
    ]
    assert len(set(named)) == 5 and all(name.startswith("run-") and len(name) == 9 for name in named)


def test_status_and_spec_are_updated_separately(core: client.CoreV1Api) -> None:
    created = running(core, "a")
    assert created.status.phase == "Running" and created.metadata.generation == 1
    core.patch_namespaced_pod("a", NAMESPACE, {"metadata": {"labels": {"x": "y"}}, "status": {"phase": "Failed"}})
    now = core.read_namespaced_pod("a", NAMESPACE)
    assert now.status.phase == "Running" and now.metadata.labels["x"] == "y"
    core.patch_namespaced_pod_status(
        "a", NAMESPACE, {"metadata": {"labels": {"x": "z"}}, "status": {"podIP": "127.1.1.1"}}
    )
    now = core.read_namespaced_pod("a", NAMESPACE)
    assert now.status.pod_ip == "127.1.1.1" and now.metadata.labels["x"] == "y"
    with pytest.raises(ApiException, match="pod updates may not change fields other than"):
        core.patch_namespaced_pod("a", NAMESPACE, {"spec": {"nodeName": "node-2"}})
    with pytest.raises(ApiException) as error:
        core.patch_namespaced_pod("a", NAMESPACE, {"metadata": {"uid": "other"}})
    assert error.value.status == 422 and "field is immutable" in error.value.body


def test_stale_update_conflicts_and_unchanged_update_is_not_written(core: client.CoreV1Api) -> None:
    created = core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE))
    again = core.replace_namespaced_pod("a", NAMESPACE, created)
    assert again.metadata.resource_version == created.metadata.resource_version
    core.patch_namespaced_pod("a", NAMESPACE, {"metadata": {"labels": {"x": "y"}}})
    with pytest.raises(ApiException) as error:
        core.replace_namespaced_pod("a", NAMESPACE, created)
    assert error.value.status == 409 and json.loads(error.value.body)["reason"] == "Conflict"
    with pytest.raises(ApiException) as error:
        core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE))
    assert error.value.status == 409 and json.loads(error.value.body)["reason"] == "AlreadyExists"


def test_a_workflow_has_no_status_subresource(api_client: client.ApiClient) -> None:
    custom = client.CustomObjectsApi(api_client)
    resource = ("argoproj.io", "v1alpha1", NAMESPACE, "workflows")
    custom.create_namespaced_custom_object(*resource, {"metadata": {"name": "w"}, "spec": {"entrypoint": "x"}})
    changed = custom.patch_namespaced_custom_object(*resource, "w", {"status": {"phase": "Running"}})
    assert changed["status"] == {"phase": "Running"}
    with pytest.raises(ApiException) as error:
        custom.patch_namespaced_custom_object_status(*resource, "w", {"status": {"phase": "Failed"}})
    assert error.value.status == 404
    with pytest.raises(ApiException) as error:  # A PUT of a custom resource requires a `resourceVersion`.
        custom.replace_namespaced_custom_object(*resource, "w", {"metadata": {"name": "w"}, "spec": {}})
    assert error.value.status == 422
    custom.delete_namespaced_custom_object(*resource, "w")


@pytest.mark.parametrize(
    ("name", "spec", "message"),
    [
        ("demo", {}, "spec.secretName: Required value"),
        ("demo", {"secretName": "s", "instances": 0}, "greater than or equal to 1"),
        ("demo", {"secretName": "s", "instances": 10}, "less than or equal to 9"),
        ("demo", {"secretName": "s", "instances": "3"}, "must be of type integer"),
        ("demo", {"secretName": "s", "instances": True}, "must be of type integer"),
        ("demo", {"secretName": "s", "router": {"instances": -1}}, "spec.router.instances"),
        ("demo", {"secretName": "s", "version": "nine"}, "should match"),
        ("d" * 29, {"secretName": "s"}, "no more than 28 characters"),
    ],
)
def test_invalid_innodbcluster_is_rejected(
    api_client: client.ApiClient, name: str, spec: dict[str, Any], message: str
) -> None:
    resource = ("mysql.oracle.com", "v2", NAMESPACE, "innodbclusters")
    with pytest.raises(ApiException) as error:
        client.CustomObjectsApi(api_client).create_namespaced_custom_object(
            *resource, {"metadata": {"name": name}, "spec": spec}
        )
    assert error.value.status == 422 and message in json.loads(error.value.body)["message"]


def test_a_cluster_gets_the_operators_defaults(api_client: client.ApiClient) -> None:
    custom, resource = client.CustomObjectsApi(api_client), ("mysql.oracle.com", "v2", NAMESPACE, "innodbclusters")
    body = {"metadata": {"name": "d" * 28}, "spec": {"secretName": "s", "router": {}}, "status": {"x": 1}}
    created = custom.create_namespaced_custom_object(*resource, body)
    assert created["spec"] == {
        "secretName": "s",
        "router": {"instances": 1},
        "instances": 1,
        "baseServerId": 1000,
        "tlsUseSelfSigned": False,
    }
    assert "status" not in created
    with pytest.raises(ApiException, match=r'unknown field \\"spec.instnces\\"'):
        body = {"metadata": {"name": "x"}, "spec": {"secretName": "s", "instnces": 3}}
        custom.create_namespaced_custom_object(*resource, body, field_validation="Strict")
    custom.delete_namespaced_custom_object(*resource, "d" * 28)


def test_secret_accepts_string_data_and_rejects_invalid_base64(core: client.CoreV1Api) -> None:
    body = {"metadata": {"name": "s"}, "stringData": {"password": "hünter2"}, "data": {"user": "cm9vdA=="}}
    created = core.create_namespaced_secret(NAMESPACE, body)
    assert base64.b64decode(created.data["password"]).decode() == "hünter2"
    assert created.data["user"] == "cm9vdA==" and created.string_data is None and created.type == "Opaque"
    with pytest.raises(ApiException) as error:
        core.create_namespaced_secret(NAMESPACE, {"metadata": {"name": "t"}, "data": {"password": "hunter2!"}})
    assert error.value.status == 422 and "hunter2" not in error.value.body
    core.delete_namespaced_secret("s", NAMESPACE)


def test_service_gets_a_cluster_ip_in_the_platform_network(api: ApiServer, core: client.CoreV1Api) -> None:
    spec = {"ports": [{"port": 3306}]}
    created = [
        core.create_namespaced_service(NAMESPACE, {"metadata": {"name": f"s{number}"}, "spec": spec})
        for number in range(2)
    ]
    network = api.settings.network
    assert [item.spec.cluster_ip for item in created] == [f"127.{network}.200.1", f"127.{network}.200.2"]
    core.delete_namespaced_service("s0", NAMESPACE)
    headless = {"metadata": {"name": "h"}, "spec": {**spec, "clusterIP": "None"}}
    assert core.create_namespaced_service(NAMESPACE, headless).spec.cluster_ip == "None"
    again = core.create_namespaced_service(NAMESPACE, {"metadata": {"name": "s3"}, "spec": spec})
    assert again.spec.cluster_ip == f"127.{network}.200.1"
    for name in ("s1", "h", "s3"):
        core.delete_namespaced_service(name, NAMESPACE)


@pytest.mark.parametrize(
    ("spec", "message"),
    [
        ({"containers": []}, "spec.containers: Required value"),
        ({"containers": [{"name": "../../x", "image": "i"}]}, "RFC 1123 label"),
        ({"containers": [{"name": "x"}]}, "spec.containers[0].image: Required value"),
        ({"containers": [{"name": "x", "image": "i"}] * 2}, "Duplicate value"),
        ({"containers": ["x"]}, 'spec.containers: Invalid value: "list": must be a list of objects'),
        ({"containers": {"x": 1}}, "must be a list of objects"),
        ({"restartPolicy": "Sometimes"}, "must be Always, OnFailure or Never"),
        ({"containers": [{"name": "x", "image": "i", "env": [{"name": "A", "value": 1}]}]}, "must be a string"),
        ({"containers": [{"name": "x", "image": "i", "volumeMounts": [{"name": "v"}]}]}, 'Not found: "v"'),
        ("x", 'spec: Invalid value: "string": must be an object'),
    ],
)
def test_invalid_pod_is_rejected(api: ApiServer, spec: Any, message: str) -> None:
    body = pod("a", NAMESPACE)
    body["spec"] = {**body["spec"], **spec} if isinstance(spec, dict) else spec
    seen = status_of(api.request("POST", f"/api/v1/namespaces/{NAMESPACE}/pods", json.dumps(body).encode()))
    assert seen[0] == 422 and message in seen[2], seen


# --- deletion


def test_pod_grace_period_can_be_shortened_but_not_extended(core: client.CoreV1Api) -> None:
    running(core, "a", terminationGracePeriodSeconds=120)
    terminating = core.delete_namespaced_pod("a", NAMESPACE)
    assert terminating.metadata.deletion_grace_period_seconds == 120
    assert (terminating.metadata.deletion_timestamp - datetime.now(UTC)).total_seconds() > 60
    shortened = core.delete_namespaced_pod("a", NAMESPACE, grace_period_seconds=5)
    assert shortened.metadata.deletion_grace_period_seconds == 5
    extended = core.delete_namespaced_pod("a", NAMESPACE, grace_period_seconds=500)
    assert extended.metadata.deletion_grace_period_seconds == 5
    core.delete_namespaced_pod("a", NAMESPACE, grace_period_seconds=0)
    with pytest.raises(ApiException, match="Not Found"):
        core.read_namespaced_pod("a", NAMESPACE)


@pytest.mark.parametrize("phase", ["Succeeded", "Failed", "unplaced"])
def test_finished_or_unscheduled_pod_is_deleted_immediately(core: client.CoreV1Api, phase: str) -> None:
    node = {} if phase == "unplaced" else {"nodeName": "node-1"}
    core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE, **node))
    if node:
        core.patch_namespaced_pod_status("a", NAMESPACE, {"status": {"phase": phase}})
    core.delete_namespaced_pod("a", NAMESPACE)
    assert core.list_namespaced_pod(NAMESPACE).items == []


def test_object_exists_until_its_last_finalizer_is_removed(core: client.CoreV1Api) -> None:
    held = pod("a", NAMESPACE, nodeName="node-1")
    held["metadata"]["finalizers"] = ["x.dev/one", "x.dev/two"]
    core.create_namespaced_pod(NAMESPACE, held)
    core.delete_namespaced_pod("a", NAMESPACE, grace_period_seconds=0)
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_timestamp
    with pytest.raises(ApiException, match="no new finalizers can be added"):
        core.patch_namespaced_pod(
            "a", NAMESPACE, {"metadata": {"finalizers": ["x.dev/three", "x.dev/two", "x.dev/one"]}}
        )
    one_less = [{"op": "remove", "path": "/metadata/finalizers/0"}]
    core.patch_namespaced_pod("a", NAMESPACE, one_less)
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.finalizers == ["x.dev/two"]
    core.patch_namespaced_pod("a", NAMESPACE, one_less)
    assert core.list_namespaced_pod(NAMESPACE).items == []


def test_removing_a_finalizer_does_not_shorten_the_grace_period(core: client.CoreV1Api) -> None:
    held = pod("a", NAMESPACE, nodeName="node-1")
    held["metadata"]["finalizers"] = ["x.dev/one"]
    core.create_namespaced_pod(NAMESPACE, held)
    core.delete_namespaced_pod("a", NAMESPACE)
    core.patch_namespaced_pod("a", NAMESPACE, {"metadata": {"finalizers": None}})
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.deletion_grace_period_seconds == 30
    core.delete_namespaced_pod("a", NAMESPACE, grace_period_seconds=0)
    assert core.list_namespaced_pod(NAMESPACE).items == []


def test_deletion_requires_matching_preconditions(core: client.CoreV1Api) -> None:
    created = core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE))
    for wrong in ({"uid": "other"}, {"resourceVersion": "1"}):
        with pytest.raises(ApiException, match="Precondition failed"):
            core.delete_namespaced_pod("a", NAMESPACE, body={"preconditions": wrong})
    right = {"uid": created.metadata.uid, "resourceVersion": created.metadata.resource_version}
    core.delete_namespaced_pod("a", NAMESPACE, body={"preconditions": right})
    assert core.list_namespaced_pod(NAMESPACE).items == []


def test_a_dry_run_changes_nothing(core: client.CoreV1Api) -> None:
    assert core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE), dry_run="All").metadata.uid
    assert core.list_namespaced_pod(NAMESPACE).items == []
    core.create_namespaced_pod(NAMESPACE, pod("a", NAMESPACE))
    changed = core.patch_namespaced_pod("a", NAMESPACE, {"metadata": {"labels": {"x": "y"}}}, dry_run="All")
    assert changed.metadata.labels["x"] == "y"
    core.delete_namespaced_pod("a", NAMESPACE, dry_run="All")
    core.delete_namespaced_pod("a", NAMESPACE, body={"dryRun": ["All"]})
    core.delete_collection_namespaced_pod(NAMESPACE, dry_run="All")
    assert core.read_namespaced_pod("a", NAMESPACE).metadata.labels == {"app": "x"}
    with pytest.raises(ApiException, match="the only supported value is All"):
        core.create_namespaced_pod(NAMESPACE, pod("b", NAMESPACE), dry_run="Some")


def test_a_collection_is_deleted_by_selector(core: client.CoreV1Api) -> None:
    for name, tier in (("a", "x"), ("b", "y"), ("c", "y")):
        core.create_namespaced_pod(NAMESPACE, pod(name, NAMESPACE, labels={"tier": tier}))
    core.delete_collection_namespaced_pod(NAMESPACE, label_selector="tier=y")
    assert [item.metadata.name for item in core.list_namespaced_pod(NAMESPACE).items] == ["a"]


# --- lists


@pytest.mark.parametrize(
    ("labels", "fields", "names"),
    [
        ("tier=x", "", "a"),
        ("tier==x,zone", "", "a"),
        ("tier!=x", "", "bcd"),
        ("tier in (x, y)", "", "ab"),
        ("tier notin (x,y)", "", "cd"),
        ("zone", "", "ac"),
        ("!zone", "", "bd"),
        ("tier=", "", "c"),
        ("example.com/role in (web),zone notin (n)", "", "c"),
        ("", "metadata.name=b", "b"),
        ("", "status.phase=Running", "d"),
        ("", "spec.nodeName=node-1,status.phase!=Pending", "d"),
        ("", "spec.nodeName=", "abc"),
        ("zone", "metadata.name!=a", "c"),
    ],
)
def test_label_and_field_selectors_filter_lists(core: client.CoreV1Api, labels: str, fields: str, names: str) -> None:
    tiers = {
        "a": {"tier": "x", "zone": "n"},
        "b": {"tier": "y"},
        "c": {"tier": "", "zone": "s", "example.com/role": "web"},
    }
    for name, wanted in tiers.items():
        core.create_namespaced_pod(NAMESPACE, pod(name, NAMESPACE, labels=wanted))
    running(core, "d", labels={"other": "1"})
    found = core.list_namespaced_pod(NAMESPACE, label_selector=labels, field_selector=fields).items
    assert "".join(item.metadata.name for item in found) == names


def test_list_with_a_limit_is_paginated(core: client.CoreV1Api) -> None:
    for number in range(5):
        core.create_namespaced_pod(NAMESPACE, pod(f"p{number}", NAMESPACE))
    first = core.list_namespaced_pod(NAMESPACE, limit=2)
    assert first.metadata.remaining_item_count == 3
    names, page = [item.metadata.name for item in first.items], first
    while page.metadata._continue:
        page = core.list_namespaced_pod(NAMESPACE, limit=2, _continue=page.metadata._continue)
        assert page.metadata.resource_version == first.metadata.resource_version
        names += [item.metadata.name for item in page.items]
    assert names == [f"p{number}" for number in range(5)]
