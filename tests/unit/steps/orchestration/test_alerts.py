"""Tests of trimming alert payloads, and of mapping alerts to clusters and runbooks."""

import json
import re
from datetime import UTC, datetime, timedelta

import pytest

from eventsources.runbooks import LARGEST_ALERTS
from eventsources.triggerable import triggerable
from sensors import tiphys_triggerable
from steps.clients.kube.workflows import arguments_of
from steps.cluster.model.resource import Cluster
from steps.orchestration.incidents.targets import cluster_of
from steps.runbooks.dispatch_alerts import rules
from steps.runbooks.dispatch_alerts.mapping import Action, parse_settings
from steps.runbooks.dispatch_alerts.payload import describe, parse_alerts
from tests.help.orchestration.alerts import alert, grafana_payload, payload, run_for_payload
from tests.help.workflows.withheld import WITHHELD
from tiphys.install import pack
from tiphys.local.events.triggers import EventRefused

RULES = rules.decode(tiphys_triggerable.build()["data"])


def reduced(body):
    return parse_alerts(arguments_of(run_for_payload(body))["alerts"])


def test_firing_alerts_with_the_same_name_and_target_become_one_entry_with_the_latest_start():
    starts = ("2026-03-01T10:00:00.123456789+01:00", "2026-03-01T10:05:00+01:00", "2026-03-01T10:01:00+01:00")
    firing = [alert(pod="db-0", start=start) for start in starts]
    (entry,) = reduced(grafana_payload(*firing, alert(pod="db-1", status="resolved")))
    assert (entry.pod, entry.count, entry.started) == ("db-0", 3, datetime(2026, 3, 1, 9, 5, tzinfo=UTC))


@pytest.mark.parametrize(
    "alerts",
    [[], [alert(pod="db-0", status="resolved")], [alert("Watchdog")], [alert(pod={"a": 1}), "text", {"labels": 3}]],
)
def test_payload_without_a_firing_alert_for_a_pod_starts_nothing(alerts):
    assert run_for_payload(payload(*alerts)) is None


@pytest.mark.parametrize(
    ("labels", "pod"),
    [
        ({"persistentvolumeclaim": "datadir-db-1-0"}, "db-1-0"),
        ({"persistentvolumeclaim": "datadir-db-0", "pod": "kube-state-metrics-0"}, "db-0"),
        ({"persistentvolumeclaim": "other", "pod": "db-0"}, "db-0"),
    ],
)
def test_alert_for_a_data_volume_counts_for_its_pod(labels, pod):
    (entry,) = reduced(payload(alert("KubePersistentVolumeFillingUp", **labels)))
    assert entry.pod == pod
    assert run_for_payload(payload(alert(persistentvolumeclaim="other-db-0"))) is None


def test_body_that_is_not_an_alert_payload_is_refused_with_the_reason():
    with pytest.raises(EventRefused, match="expected the webhook payload of Alertmanager or Grafana"):
        run_for_payload({"cluster": "db"})


def test_text_of_a_payload_cannot_be_expanded_or_add_an_entry():
    name = "{{workflow.uid}} $(HOME);tiphys,db-1,,X,2026-01-01T00:00:00Z,1\nGröße"
    run = run_for_payload({**payload(alert(name, pod="db-0", start="{{=1}}")), "run": "x", "problem": "y"})
    assert re.fullmatch(r"[\w%.,:;+-]+", arguments_of(run)["alerts"], re.ASCII) and "name" not in run["metadata"]
    (entry,) = parse_alerts(arguments_of(run)["alerts"])
    assert (entry.name, entry.started) == (name, None)
    assert not set("{}$\n") & set(describe([entry])) and "Größe" in describe([entry])


def test_storm_of_500_different_alerts_from_grafana_is_accepted_whole():
    body = grafana_payload(*(alert(f"KubePodCrashLooping{n}", pod=f"orders-db-{n % 3}") for n in range(500)))
    assert 1024 * 1024 < len(json.dumps(body)) < LARGEST_ALERTS
    assert len(reduced(body)) == 500


def test_storm_beyond_the_size_limit_keeps_every_target_and_counts_the_rest():
    body = payload(*(alert(f"{n}" + "é" * 200, pod="db-0") for n in range(499)), alert(pod="other-0"))
    arguments = arguments_of(run_for_payload({**body, "truncatedAlerts": 7}))
    entries = parse_alerts(arguments["alerts"])
    assert len(arguments["alerts"]) <= 48 * 1024 and {entry.pod for entry in entries} == {"db-0", "other-0"}
    assert len(entries) + int(arguments["omitted"]) == 507


def test_own_bus_and_ingress_accept_the_largest_request():
    options = pack.InstallOptions(("production", "ingress-nginx", "webhook-tls"), "hooks.test", ("10.0.0.0/8",))
    named = {(item["kind"], item["metadata"]["name"]): item for item in pack.load(options, "shop").objects}
    bus = named["EventBus", "default"]["spec"]["jetstream"]["maxPayload"]
    ingress = named["Ingress", "tiphys-webhook"]["metadata"]["annotations"]
    assert int(bus.removesuffix("MB")) * 2**20 > LARGEST_ALERTS * 4 / 3
    assert ingress["nginx.ingress.kubernetes.io/proxy-body-size"] == f"{LARGEST_ALERTS // 2**20}m"
    assert {"serverCertSecret", "authSecret"} <= set(
        named["EventSource", "runbooks"]["spec"]["webhook"]["alertmanager"]
    )
    assert named["EventSource", "watch"]["spec"]["resource"]["servers"]["namespace"] == "shop"


@pytest.mark.parametrize(
    ("pod", "statefulset", "expected"),
    [
        ("db-1", "", "db"),
        ("db-1-0", "", "db-1"),
        ("", "db-1", "db-1"),
        ("db-router-579997865b-24567", "", "db"),
        ("db-1-router-579997865b-2tddp", "", "db-1"),
        ("db-router-0", "", "db-router"),
        ("db-reports-2", "", "db"),
        ("kube-state-metrics-0", "db", "db"),
        ("db-exporter-579997865b-2tddp", "", None),
        ("db", "", None),
    ],
)
def test_pod_or_statefulset_is_mapped_to_its_cluster(pod, statefulset, expected):
    clusters = [Cluster({"metadata": {"name": name}, "spec": {}}) for name in ("db", "db-1", "db-router")]
    clusters[0]["spec"]["readReplicas"] = [{"name": "reports"}]
    found = cluster_of(clusters, pod, statefulset)
    assert (found and found["metadata"]["name"]) == expected


def test_mapping_accepts_values_as_people_type_them():
    text = "Lag: check-cluster\nDisk is full:\n  runbook: rolling-restart\n  parameters: {dry-run: Yes}\n  report: on\n"
    settings = parse_settings({"runbooks": text, "quiet-period": "2 hours"}, RULES)
    assert (settings.problems, settings.quiet) == ({}, timedelta(hours=2))
    assert settings.actions == {
        "Lag": Action("check-cluster"),
        "Disk is full": Action("rolling-restart", (("dry-run", "true"),), report=True),
    }


@pytest.mark.parametrize(
    ("entry", "problem"),
    [
        ("reap-once", "cannot start 'reap-once'"),
        ("dispatch-alerts", "cannot start"),
        ("rebuild-member", "cannot start"),
        ("failover-drill", "needs the parameter fault"),
        ("{runbook: failover-drill, parameters: {fault: meteor}}", "not one of"),
        ("{runbook: backup, parameters: {cluster: other}}", "cannot set cluster"),
        ("{runbook: backup, parameters: {namespace: other}}", "unknown or withheld"),
        ("{runbook: restore, parameters: {backup: 's3://other/dump'}}", "backup cannot be"),
        ("{runbook: game-day, parameters: {drills: 'drain-node:force=true'}}", "drills cannot be"),
        ("{runbook: scale-cluster, parameters: {servers: 900}}", "more than"),
        ("{runbook: scale-cluster, parameters: {servers: '{{x}}'}}", "not a valid integer"),
        ("{runbook: backup, parameters: [a]}", "must be a map"),
        ("{runbook: backup, params: {}}", "expected a runbook's name"),
        ("backup\nBad: check-cluster", "more than once"),
    ],
)
def test_invalid_entry_is_explained_and_does_not_affect_the_others(entry, problem):
    settings = parse_settings({"runbooks": f"Good: backup\nBad: {entry}"}, RULES)
    assert list(settings.actions) == ["Good"] and list(settings.problems) == ["Bad"]
    assert problem in settings.problems["Bad"][0] and "ConfigMap tiphys-alerts" in settings.problems["Bad"][0]


@pytest.mark.parametrize("data", [{"runbooks": "A: ["}, {"runbooks": "- a"}, {"quiet-period": "30"}, {"A": "backup"}])
def test_invalid_config_map_is_a_problem_for_every_alert(data):
    assert list(parse_settings(data, RULES).problems) == [None]


def test_no_withheld_parameter_can_be_mapped():
    pairs = [(runbook, name) for runbook, names in WITHHELD.items() for name in names if runbook in RULES]
    text = json.dumps({f"{r} {name}": {"runbook": r, "parameters": {name: "true"}} for r, name in pairs})
    problems = parse_settings({"runbooks": text}, RULES).problems
    assert len(problems) == len(pairs) > 20 and all("withheld" in each for (each,) in problems.values())


def test_rules_survive_the_config_map():
    def comparable(parameter):
        return {**vars(parameter), "help": "", "text": parameter.text and vars(parameter.text)}

    for runbook in (each for each in triggerable() if each.name in RULES):
        assert list(map(comparable, RULES[runbook.name].values())) == list(map(comparable, runbook.parameters))
