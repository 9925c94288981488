"""Tests of the cluster spec that a backup stores, and of the cluster copies that are derived from it."""

import json

import pytest

from eventsources.triggerable import runbook_of
from steps.backups.scratch.spec import scratch_fields
from steps.cluster.model.labels import DRILLS_LABEL, ENVIRONMENT_LABEL
from steps.cluster.model.spec.copy import copy_of, spec_for
from steps.cluster.model.spec.innodbcluster import DEFAULT_REQUEST, ClusterRequest
from steps.cluster.model.spec.references import excessive_access, references
from steps.cluster.model.spec.source import SourceSpec
from steps.core.errors import BadParameters
from tests.help.cluster.chart_cluster import RESOURCES, chart_cluster, placement
from workflows.restore import build

SECRET = "hunter2"


def stored(labels=None, **changes) -> SourceSpec:
    return SourceSpec.parse(json.loads(json.dumps(SourceSpec.of(chart_cluster(labels, **changes)).to_json())), "b")


def container(**fields):
    return {"podSpec": {"containers": [{"name": "agent", "image": "agent:1", **fields}]}}


@pytest.mark.parametrize(
    "changes",
    [
        container(env=[{"name": "ANYTHING", "value": SECRET}]),
        container(args=[f"-p{SECRET}"]),
        container(livenessProbe={"exec": {"command": ["mysqladmin", f"-p{SECRET}"]}}),
        container(readinessProbe={"httpGet": {"httpHeaders": [{"name": "X", "value": SECRET}]}}),
        {"router": {"podSpec": {"containers": [{"name": "router", "env": [{"name": "X", "value": SECRET}]}]}}},
        {"router": {"options": ["--password", SECRET]}},
        {"mycnf": f"[client]\npassword={SECRET}\n"},
        {"mycnf": f"loose-authentication-ldap-simple-bind-root-pwd = '{SECRET}'\n"},
        {"mycnf": f"[mysqld]\n# was {SECRET}\nport=1 # {SECRET}\n"},
        {"podAnnotations": {"example.com/api-key": SECRET}},
        {"podAnnotations": {"ad.datadoghq.com/mysql.instances": json.dumps([{"password": SECRET}])}},
        {"podAnnotations": {"example.com/url": f"mysql://monitor:{SECRET}@localhost"}},
        {"podAnnotations": {"example.com/id": f"{SECRET}a8F3kQ9zL1mX7vB2"}},
        {"metrics": {"options": [f"--mysqld.password={SECRET}"]}},
        {"logs": {"collector": {"fluentd": {"sinks": [{"name": "es", "rawConfig": f"user {SECRET}"}]}}}},
        {"initDB": {"clone": {"donorUrl": f"root:{SECRET}@old"}}},
        {"fieldOfANewerOperator": SECRET},
    ],
)
def test_inline_secret_is_not_stored(changes):
    assert SECRET not in json.dumps(SourceSpec.of(chart_cluster(**changes)).to_json())


def test_settings_and_references_that_only_mention_secrets_are_stored():
    mycnf = "[mysqld]\ndefault_password_lifetime=90\nmysql_native_password=ON\nssl_key=/tls/key\nsql_mode='A#B'\n"
    env = [{"name": "TZ", "value": "UTC"}, {"name": "PW", "valueFrom": {"secretKeyRef": {"name": "s", "key": "pw"}}}]
    changes = {"mycnf": mycnf, **container(env=env, image="compass:1@sha256:ab")}
    live, kept = SourceSpec.of(chart_cluster(**changes)), stored(**changes)
    assert kept == live
    assert kept.omitted == ("backupProfiles", "backupSchedules", "readReplicas")


def test_sidecar_without_its_values_is_dropped_but_the_server_keeps_its_resources():
    env = [{"name": "KEY", "value": SECRET}]
    pod = {"containers": [{"name": "mysql", "env": env, "resources": RESOURCES}, {"name": "agent", "env": env}]}
    spec, omitted = spec_for(stored(podSpec=pod), "copy")
    assert spec["podSpec"]["containers"] == [{"name": "mysql", "env": [], "resources": RESOURCES}]
    assert {"podSpec.containers[mysql].env[KEY]", "podSpec.containers[agent]"} <= set(omitted)
    assert spec_for(SourceSpec.of(chart_cluster(podSpec=pod)), "copy")[0]["podSpec"] == pod


def test_load_balancer_with_a_withheld_annotation_is_not_created():
    spec, omitted = spec_for(stored(service={"type": "LoadBalancer", "annotations": {"lb/token": SECRET}}), "copy")
    assert "type" not in spec["service"] and "service.type" in omitted


def test_copy_selects_its_own_pods_and_claims_nothing_of_the_source():
    claim = {"volumeName": "pv-1", "storageClassName": "fast"}
    source = stored(mycnf="server-id=5\nwait_timeout=9\n", datadirVolumeClaimTemplate=claim)
    spec = copy_of(source, "copy", DEFAULT_REQUEST)["spec"]
    assert spec["podSpec"] == {"containers": [{"name": "mysql", "resources": RESOURCES}], **placement("copy")}
    assert spec["podLabels"] == {"database": "copy", "team": "sales"}
    assert spec["keyring"]["encryptedFile"]["fileName"] == "keys-copy"
    assert list(spec["service"]["annotations"].values()) == ["internal"]
    assert (spec["secretName"], spec["mycnf"]) == ("copy-root", "wait_timeout=9\n")
    assert "volumeName" not in spec["datadirVolumeClaimTemplate"]
    assert not {"initDB", "backupProfiles", "backupSchedules", "readReplicas", "baseServerId"} & set(spec)


def test_copy_with_the_name_of_its_source_keeps_the_keyring_and_host_name():
    spec, original = copy_of(stored(), "shop", DEFAULT_REQUEST)["spec"], chart_cluster()["spec"]
    assert (spec["keyring"], spec["service"]) == (original["keyring"], original["service"])


@pytest.mark.parametrize(
    ("environment", "drills", "requested", "expected"),
    [
        ("production", "allowed", {}, ("production", "forbidden")),
        ("production", "allowed", {"environment": "test"}, ("test", "forbidden")),
        ("production", "forbidden", {"drills": "allowed"}, ("production", "allowed")),
        ("test", "allowed", {}, ("test", "forbidden")),
        ("test", "allowed", {"profile": "production"}, ("production", "forbidden")),
        ("test", "allowed", {"environment": "production"}, ("production", "forbidden")),
        (None, None, {}, (None, "forbidden")),
    ],
)
def test_copy_allows_drills_only_on_request(environment, drills, requested, expected):
    source = stored({ENVIRONMENT_LABEL: environment, DRILLS_LABEL: drills} if environment else None)
    labels = copy_of(source, "copy", ClusterRequest(3, 2, **requested))["metadata"]["labels"]
    assert (labels.get(ENVIRONMENT_LABEL), labels[DRILLS_LABEL]) == expected


def test_scratch_cluster_has_the_account_but_its_own_keyring():
    fields = scratch_fields(stored(), "scratch")
    assert (fields["serviceAccountName"], fields["podAnnotations"]) == ("shop-sa", {"sidecar.istio.io/inject": "false"})
    assert fields["keyring"]["encryptedFile"]["storage"] == {"emptyDir": {}}
    assert (fields["metrics"]["enable"], fields["metrics"]["monitor"]) == (True, False)
    assert fields["podSpec"]["affinity"] == placement("scratch")["affinity"]
    assert not {"tlsSecretName", "podLabels", "service", "router"} & set(fields)
    assert list(scratch_fields(stored(keyring={"oci": {"keySecret": "oci"}}), "scratch")["keyring"]) == ["file"]


def test_copy_does_not_share_the_vault_path_of_its_source():
    source = stored(keyring={"hashicorp": {"serverUrl": "https://vault:8200", "storePath": "/v1/kv/shop/"}})
    assert spec_for(source, "copy")[0]["keyring"]["hashicorp"]["storePath"] == "/v1/kv/shop-copy"
    assert spec_for(source, "shop")[0]["keyring"]["hashicorp"]["storePath"] == "/v1/kv/shop/"


@pytest.mark.parametrize(
    ("keyring", "kind"),
    [
        ({"kmip": {"configuration": "tiphys-keys", "server": "okv:5696"}}, "Secret"),
        ({"hashicorp": {"auth": {"approle": {"authSecret": "tiphys-keys"}}}}, "Secret"),
        ({"hashicorp": {"auth": {"token": {"tokenSecret": "tiphys-keys"}}}}, "Secret"),
        ({"hashicorp": {"caCertificate": "tiphys-keys"}}, "ConfigMap"),
    ],
)
def test_objects_of_a_remote_keyring_are_references(keyring, kind):
    spec = {"keyring": stored(keyring=keyring).spec["keyring"]}
    assert references(spec) == [(kind, "tiphys-keys")]
    assert excessive_access(spec) == [f"{kind} tiphys-keys"]


def test_optional_reference_is_not_required():
    sources = [{"secretRef": {"name": "needed"}}, {"configMapRef": {"name": "extra", "optional": True}}]
    assert references(container(envFrom=sources)) == [("Secret", "needed")]


@pytest.mark.parametrize(
    "changes",
    [
        {"serviceAccountName": "tiphys-drains"},
        {"podSpec": {"volumes": [{"name": "v", "hostPath": {"path": "/data"}}]}},
        {"imagePullPolicy": "Always\nsecond: line"},
        container(securityContext={"privileged": True}),
        container(envFrom=[{"secretRef": {"name": "tiphys-backup-key", "optional": True}}]),
    ],
)
def test_access_to_nodes_or_to_tiphys_is_detected(changes):
    assert excessive_access(stored().spec) == []
    assert len(excessive_access(stored(**changes).spec)) == 1


@pytest.mark.parametrize(
    "spec", [[], {"instances": 99}, {"mycnf": 1}, {"router": {"instances": "2"}}, {"podSpec": {"containers": ["x"]}}]
)
def test_malformed_stored_spec_is_reported_as_damaged(spec):
    with pytest.raises(BadParameters, match="spec in backup b is damaged"):
        SourceSpec.parse({"name": "shop", "spec": spec}, "b")


def test_webhook_cannot_set_like():
    template = build().to_dict()
    assert "like" in [each["name"] for each in template["spec"]["arguments"]["parameters"]]
    assert "like" not in [each.name for each in runbook_of(template).parameters]
