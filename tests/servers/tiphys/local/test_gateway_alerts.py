"""Tests of the local gateway's `/alertmanager` endpoint and resource watch, with a real Alertmanager."""

import pytest

from eventsources import runbooks, watch
from sensors import alerts as sensor
from steps.clients.kube.workflows import arguments_of
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.runbooks.dispatch_alerts.step import dispatch_alerts as dispatch
from tests.help.local.gateway import DRILL, TOKEN, call, create, running_gateway, secret, with_webhook_port
from tests.help.orchestration.alerts import alert, alertmanager, grafana_payload, payload, server_pod, stamp
from tests.help.waiting import eventually
from workflows import dispatch_alerts, dispatch_failure

pytestmark = pytest.mark.variation


@pytest.fixture(scope="module")
def gateway(api, kube):
    settings, source = with_webhook_port(api), runbooks.build()
    source["spec"]["webhook"] |= runbooks.event_source([DRILL])["spec"]["webhook"]
    templates = [module.build().to_dict() for module in (dispatch_alerts, dispatch_failure)]
    templates.append({**templates[0], "metadata": {"name": "incident-report"}})
    objects = {
        "secrets": [secret(), secret() | {"metadata": {"name": "tiphys-webhook-alerts"}}],
        "configmaps": [{"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "tiphys-incidents"}}],
        "innodbclusters": [new_cluster("db", ClusterRequest(3, 2, version="9.7.1"))],
        "workflowtemplates": templates,
        "eventsources": [source, watch.build()],
        "sensors": [sensor.build()],
    }
    create(settings.home, objects)
    with running_gateway(settings):
        eventually(lambda: "watch-started" in (settings.home / "gateway.log").read_text())
        yield settings


def runs(kube, template):
    return kube.all("workflows", f"tiphys.dev/template={template}")


def test_endpoint_needs_the_token_and_explains_what_it_does_not_run(gateway, kube):
    port, firing = gateway.webhook_port, payload(alert(pod="db-0"))
    assert call(port, "/alertmanager", firing, token="wrong").status == 401
    assert "expected the webhook payload" in call(port, "/alertmanager", {"cluster": "db"}).error
    resolved = call(port, "/alertmanager", payload(alert(pod="db-0", status="resolved")))
    assert resolved.status == 200 and "ignored" in resolved.json
    assert call(port, "/alertmanager", {**firing, "message": "x" * runbooks.LARGEST_ALERTS}).status == 413
    (letter,) = eventually(lambda: kube.all("configmaps", "tiphys.dev/undelivered"))
    kube.delete("configmaps", letter["metadata"]["name"])
    assert "expected the webhook payload" in letter["data"]["reason"]


def test_storm_from_grafana_starts_one_small_run(gateway, kube):
    body = grafana_payload(*(alert(f"Storm{n}", pod="db-0") for n in range(500)))
    name = call(gateway.webhook_port, "/alertmanager", body).json["workflow"]
    run = eventually(lambda: kube.find("workflows", name))
    kube.delete("workflows", name)
    assert arguments_of(run)["alerts"].count(";") == 500


def test_storm_of_nearly_the_largest_size_is_accepted(gateway, kube):
    labels = ({"alertname": f"A{n}", "namespace": "tiphys", "pod": f"other{n}-0"} for n in range(12_000))
    body = {"alerts": [{"status": "firing", "labels": each, "startsAt": "2027-01-01T00:00:00Z"} for each in labels]}
    name = call(gateway.webhook_port, "/alertmanager", body).json["workflow"]
    arguments = arguments_of(eventually(lambda: kube.find("workflows", name)))
    kube.delete("workflows", name)
    assert arguments["alerts"].count(";") + int(arguments["omitted"]) == 12_000


def test_storm_and_repeats_from_alertmanager_give_one_report_and_no_dead_letter(gateway, kube, tmp_path):
    labels = [{"alertname": f"Storm{n}", "namespace": "tiphys", "pod": f"db-{n % 3}"} for n in range(500)]
    with alertmanager(tmp_path, gateway.webhook_port, TOKEN) as post:
        post([{"labels": each} for each in labels])
        eventually(lambda: len(runs(kube, "dispatch-alerts")) >= 2, "a notification and its repeat", interval=0.3)
    first, *_ = runs(kube, "dispatch-alerts")
    dispatch.function(namespace="tiphys", workflow=first["metadata"]["name"], alerts=arguments_of(first)["alerts"])
    (report,) = runs(kube, "incident-report")
    assert "alerts are firing: Storm" in arguments_of(report)["reason"]
    assert kube.all("configmaps", "tiphys.dev/undelivered") == []


def test_watch_starts_a_run_for_a_crash_and_a_deletion_of_a_member_only(gateway, kube):
    since, crash = stamp(-600), {"terminated": {"exitCode": 137, "finishedAt": stamp()}}
    others = {"db-9": {"component": "web"}, "db-rr-0": {"mysql.oracle.com/instance-type": "read-replica"}}
    for name, labels in {**others, "db-0": {}, "db-1": {}}.items():
        pod = server_pod(name, since)
        kube.create("pods", {**pod, "metadata": {"name": name, "labels": {**pod["metadata"]["labels"], **labels}}})
        kube.patch("pods", name, {"status": pod["status"]}, subresource="status")
        kube.label("pods", name, {"mysql.oracle.com/cluster-role": "PRIMARY"})
        if name != "db-1":
            status = {"containerStatuses": [{"name": "mysql", "restartCount": 0, "state": crash}]}
            kube.patch("pods", name, {"status": status}, subresource="status")
    kube.delete("pods", "db-1", grace_seconds=0)
    eventually(lambda: {"db-0", "db-1"} <= {arguments_of(run)["pod"] for run in runs(kube, "dispatch-failure")})
    seen = {
        tuple(map(arguments_of(run).get, ("pod", "change", "ready-since"))) for run in runs(kube, "dispatch-failure")
    }
    assert seen == {("db-0", "stopped", since), ("db-1", "deleted", since)}
