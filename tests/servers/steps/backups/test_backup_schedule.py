"""Tests of backup schedules: cluster selection, one run per time, reported problems, permissions and locks."""

import json
from contextlib import closing
from datetime import UTC, datetime, timedelta, timezone
from functools import partial
from typing import Any

import pytest
import yaml

from steps.backups.catalog.model import Backup, Catalog
from steps.backups.catalog.verifications import Verification
from steps.clients.kube.errors import Unreachable
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import CRON_LABEL, INSTANCE_LABEL
from steps.clients.s3.bucket import Bucket
from steps.cluster.model.client import Kube
from steps.cluster.model.policy.mirror import MIRROR_ANNOTATION
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.advice import take_offered
from steps.core.errors import BadParameters, Temporary
from steps.orchestration.schedules.occasions import run_for_occasion
from steps.orchestration.schedules.start import (
    SCHEDULED_TIME,
    ScheduleProblem,
    annotated_parameters,
    create_run,
    new_workflow,
    scheduled_day,
)
from steps.runbooks.start_for_clusters import step as schedule
from steps.runbooks.start_for_clusters.step import age_problem, start_for_clusters
from tests.help.local.engine_simulation import Play, World
from tests.help.s3.faults import Proxy, Server, bucket_of
from tests.help.workflows.rendered_templates import built, manifests
from tests.help.workflows.roles import documents, may
from tiphys.rendering import not_honoured

CRONS = {"nightly-backup": "backup", "weekly-verify-backup": "verify-backup", "daily-prune-backups": "prune-backups"}
NOW = datetime.now(UTC)


@pytest.fixture(scope="module")
def templates() -> list[dict[str, Any]]:
    return [built(name) for name in manifests("WorkflowTemplate")]


def cluster(name: str, annotations: dict[str, str] | None = None, **labels: str) -> dict[str, Any]:
    manifest = new_cluster(name, ClusterRequest(3, 2, backups="on"))
    manifest["metadata"]["labels"] |= {f"tiphys.dev/{key}": value for key, value in labels.items()}
    manifest["metadata"]["annotations"] = annotations or {}
    return manifest


@pytest.fixture
def kube(kube: Kube) -> Kube:
    """A client for a namespace that contains only the templates and one scheduled run."""
    for resource in ("innodbclusters", "workflows", "workflowtemplates"):
        for item in kube.all(resource):
            kube.delete(resource, item["metadata"]["name"], grace_seconds=0)
    for template in CRONS.values():
        kube.create("workflowtemplates", built(template))
    kube.create("workflows", cron_run("2026-11-20T01:30:00Z"))
    return kube


@pytest.fixture
def api_requests(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> list[tuple[str, str]]:
    """The method and path of each API request."""
    requests: list[tuple[str, str]] = []
    real = Kube._call

    def call(self: Kube, method: str, path: str, *rest: Any, **more: Any) -> Any:
        requests.append((method, path))
        return real(self, method, path, *rest, **more)

    monkeypatch.setattr(Kube, "_call", call)
    return requests


def cron_run(due: str) -> dict[str, Any]:
    metadata = {"name": "nightly-backup-1", "annotations": {SCHEDULED_TIME: due}}
    return {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": metadata, "spec": {"entrypoint": "x"}}


def run(template: str, hours: int = 0) -> schedule.StartForClustersOutputs:
    outputs = start_for_clusters.function("tiphys", "nightly-backup-1", template, hours)
    assert isinstance(outputs, schedule.StartForClustersOutputs)
    return outputs


def test_each_cluster_that_opted_in_gets_one_run_a_day(kube: Kube, api_requests: list[tuple[str, str]]) -> None:
    for manifest in (
        cluster("shop"),
        cluster("bank"),
        cluster("not-asked", backups="off"),
        cluster("scratch-1", scratch="verify-backup-x"),
    ):
        kube.create("innodbclusters", manifest)
    kube.create("innodbclusters", new_cluster("silent", ClusterRequest(3, 2)))
    api_requests.clear()
    assert run("backup") == schedule.StartForClustersOutputs(2, 2, "backup-bank-20261120 backup-shop-20261120")
    # A retry of the step starts no new runs, even after midnight.
    assert run("backup") == schedule.StartForClustersOutputs(2, 0, "backup-bank-20261120 backup-shop-20261120")
    assert run("prune-backups").started == run("verify-backup").started == 2
    assert [path for path in api_requests if not may("tiphys-schedules", *path)] == []
    runs = {item["metadata"]["name"]: item for item in kube.all("workflows", "tiphys.dev/trigger=schedule")}
    assert len(runs) == 6
    spec = runs["prune-backups-shop-20261120"]["spec"]
    assert spec["workflowTemplateRef"] == {"name": "prune-backups"}
    assert {p["name"]: p["value"] for p in spec["arguments"]["parameters"]} == {"cluster": "shop", "dry-run": "false"}
    spec = runs["verify-backup-shop-20261120"]["spec"]
    assert {p["name"]: p["value"] for p in spec["arguments"]["parameters"]} == {"cluster": "shop", "backup": "latest"}


def run_at(kube: Kube, due: str, template: str = "backup") -> list[str]:
    """Run a schedule's step and a retry of it, and return the names of the runs that it has started."""
    metadata = {"labels": {CRON_LABEL: "nightly-backup"}, "annotations": {SCHEDULED_TIME: due}}
    kube.patch("workflows", "nightly-backup-1", {"metadata": metadata})
    before = set(map(name_of, kube.all("workflows")))
    first, retry = run(template), run(template)
    assert (retry.started, retry.runs) == (0, first.runs)
    return sorted(set(map(name_of, kube.all("workflows"))) - before)


@pytest.mark.parametrize("template", CRONS.values())
def test_each_scheduled_time_starts_one_run(kube: Kube, template: str) -> None:
    kube.create("innodbclusters", cluster("shop"))
    # These are 01:30 in Berlin on the nights before and after the change to summer time.
    assert run_at(kube, "2027-03-28T00:30:00Z", template) == [f"{template}-shop-20270328"]
    assert run_at(kube, "2027-03-28T23:30:00Z", template) == [f"{template}-shop-20270328-2330"]
    assert run_at(kube, "2027-03-28T01:30:00+01:00", template) == []
    kube.delete("workflows", f"{template}-shop-20270328", grace_seconds=0)
    assert run_at(kube, "2027-03-28T23:30:00Z", template) == []


def test_run_of_an_earlier_release_counts_only_for_a_time_before_its_creation(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("shop"))
    kube.create("workflows", new_workflow(built("backup"), cluster("shop"), "20261120"))
    assert run_at(kube, "2026-11-20T01:30:00Z") == []
    kube.create("workflows", new_workflow(built("backup"), cluster("shop"), "20991120"))
    assert run_at(kube, "2099-11-20T13:30:00Z") == ["backup-shop-20991120-1330"]


def test_step_is_retried_if_another_time_takes_the_name_first(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("shop"))
    build = partial(new_workflow, built("backup"), cluster("shop"))
    wanted = run_for_occasion(kube, cron_run("2026-11-20T01:31:00Z"), build)
    run("backup")
    with pytest.raises(Temporary, match="another scheduled time"):
        create_run(kube, wanted or {})


def test_longest_name_of_a_scheduled_run_is_valid(kube: Kube) -> None:
    name = "c" * 28
    kube.create("innodbclusters", cluster(name, {MIRROR_ANNOTATION: "to-bucket=far verify-weekly=true"}))
    run_at(kube, "2027-02-02T00:30:00Z", "verify-backup")
    assert max(map(len, run_at(kube, "2027-02-02T12:30:00Z", "verify-backup"))) == 63


@pytest.mark.parametrize(
    ("spec", "offset"),
    [({"timezone": "Europe/Berlin"}, 0), ({"schedules": ["CRON_TZ=Europe/Berlin 30 1,13 * * *"]}, 0), ({}, 2)],
    ids=["timezone", "prefix", "controller"],
)
def test_weekly_backup_starts_once_on_its_day_in_the_zone_of_the_schedule(
    kube: Kube, api_requests: list[tuple[str, str]], request: pytest.FixtureRequest, spec: dict[str, Any], offset: int
) -> None:
    cron = built("nightly-backup")
    del cron["spec"]["timezone"]
    cron["spec"] |= spec
    kube.create("cronworkflows", cron)
    request.addfinalizer(lambda: kube.delete("cronworkflows", "nightly-backup"))
    kube.create("innodbclusters", cluster("shop", {"tiphys.dev/weekly-backup": "day=sunday"}))

    def weekly(in_berlin: str) -> list[str]:
        due = datetime.fromisoformat(f"{in_berlin}+02:00").astimezone(timezone(timedelta(hours=offset)))
        return [name for name in run_at(kube, due.isoformat()) if name.endswith("-weekly")]

    assert weekly("2027-07-04T01:30") == ["backup-shop-20270704-weekly"]
    assert weekly("2027-07-04T13:30") == weekly("2027-07-12T01:30") == []
    assert all(may("tiphys-schedules", *each) for each in api_requests if each[0] == "GET")


def test_calendar_starts_a_game_day_for_each_event_and_a_person_one_a_day(kube: Kube) -> None:
    kube.create("workflowtemplates", built("game-day"))
    kube.create("innodbclusters", cluster("shop", **{"game-day": "on"}))

    def started(suffix: str, trigger: str) -> int:
        metadata = {"name": f"start-game-days-{suffix}", "labels": {"tiphys.dev/trigger": trigger}}
        kube.create("workflows", cron_run("") | {"metadata": metadata})
        return sum(start_for_clusters.function("tiphys", metadata["name"], "game-day", 0).started for _ in range(2))

    assert started("20270106-1000", "calendar") == started("20270106-1500", "calendar") == 1
    assert started("20270106-1000-again", "calendar") == started("x7k2p", "cli") == 0


def test_a_run_gets_the_instance_id_of_its_template(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("shop"))
    kube.patch("workflowtemplates", "backup", {"metadata": {"labels": {INSTANCE_LABEL: "dba"}}})
    assert kube.get("workflows", run("backup").runs)["metadata"]["labels"][INSTANCE_LABEL] == "dba"
    assert INSTANCE_LABEL not in kube.get("workflows", run("verify-backup").runs)["metadata"]["labels"]


def test_invalid_annotation_fails_the_schedule_but_other_clusters_start(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("bank", {"tiphys.dev/backup": "exclud=x"}))
    kube.create("innodbclusters", cluster("shop", {"tiphys.dev/backup": "exclude=logs.*,tmp.* parallel=2"}))
    with pytest.raises(ScheduleProblem, match=r"bank: its annotation tiphys.dev/backup has 'exclud=x'") as caught:
        run("backup")
    assert caught.value.outputs == schedule.StartForClustersOutputs(2, 1, "backup-shop-20261120")
    spec = kube.get("workflows", "backup-shop-20261120")["spec"]
    assert {p["name"]: p["value"] for p in spec["arguments"]["parameters"]} == {
        "cluster": "shop",
        "exclude": "logs.*,tmp.*",
        "parallel": "2",
    }


def test_failed_run_of_the_same_day_is_reported(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("shop"))
    run("backup")
    kube.patch("workflows", "backup-shop-20261120", {"status": {"phase": "Failed"}})
    with pytest.raises(ScheduleProblem, match="backup-shop-20261120 has failed"):
        run("backup")
    assert take_offered()[-1].command("n") == "tiphys submit backup -n n -p cluster=shop --wait"


def test_unscheduled_run_with_the_same_name_is_reported(kube: Kube) -> None:
    kube.create("innodbclusters", cluster("shop"))
    taken = new_workflow(built("backup"), cluster("other"), "20261120")
    taken["metadata"] = {"name": "backup-shop-20261120", "labels": {"tiphys.dev/trigger": "webhook"}}
    kube.create("workflows", taken)
    with pytest.raises(ScheduleProblem, match="was not started.*not created by a schedule"):
        run("backup")


def test_unreachable_api_server_is_a_temporary_error(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    for name in ("bank", "shop"):
        kube.create("innodbclusters", cluster(name))
    real = Kube.create

    def create(self: Kube, resource: str, obj: dict[str, Any]) -> Any:
        if obj["metadata"]["name"].startswith("backup-bank"):
            raise Unreachable("gone")
        return real(self, resource, obj)

    monkeypatch.setattr(Kube, "create", create)
    with pytest.raises(Temporary) as caught:
        run("backup")
    assert caught.value.outputs.started == 1


def test_schedule_succeeds_without_clusters(kube: Kube) -> None:
    assert run("backup") == schedule.StartForClustersOutputs(0, 0, "")


def test_stale_backup_fails_the_schedule_after_the_run_is_started(
    kube: Kube, faulty: tuple[Server, Proxy], monkeypatch: pytest.MonkeyPatch, api_requests: list[tuple[str, str]]
) -> None:
    kube.create("innodbclusters", cluster("shop"))
    environment = faulty[0].environment()
    for name, value in environment.items():
        monkeypatch.setenv(name, value)
    api_requests.clear()
    assert run("backup", 30).started == 1, "a cluster's first run needs no earlier backup"
    assert [path for path in api_requests if not may("tiphys-schedules", *path)] == []
    earlier = new_workflow(built("backup"), cluster("shop"), "20261101")
    kube.create("workflows", earlier)
    with pytest.raises(ScheduleProblem, match="shop: it has no good backup; expected one within the last 30 h"):
        run("backup", 30)
    with closing(bucket_of(environment)) as bucket:
        put(bucket, "shop-1", datetime.now(UTC) - timedelta(hours=40))
        with pytest.raises(ScheduleProblem, match="shop: its newest good backup is 40 h old; the limit is 30 h"):
            run("backup", 30)
        put(bucket, "shop-2", datetime.now(UTC) - timedelta(hours=2))
    assert run("backup", 30).clusters == 1


def put(bucket: Bucket, name: str, begin: datetime) -> None:
    texts = {"name": name, "cluster": "shop", "namespace": "tiphys", "serverVersion": "9.7.4", "gtidExecuted": ""}
    document = {"format": 1, **texts, "begin": begin.isoformat(), "end": begin.isoformat(), "rows": 1, "bytes": 1}
    bucket.put(f"backups/{name}/tiphys.json", json.dumps(document).encode())


def backup(hours: float, verdict: str = "", verified_hours: float = 0) -> Backup:
    begin = NOW - timedelta(hours=hours)
    verification = Verification(verdict, NOW - timedelta(hours=verified_hours), 1, 1, "", "") if verdict else None
    return Backup("b", "shop", "tiphys", begin, begin, 1, 1, "tiphys", None, "", "", verification)


@pytest.mark.parametrize(
    ("template", "backups", "message"),
    [
        ("backup", [backup(1, "FAIL"), backup(31)], "newest good backup is 31 h old"),
        ("backup", [backup(1), backup(31, "PASS")], ""),
        ("backup", [backup(1, "FAIL")], "no good backup"),
        ("verify-backup", [backup(1), backup(90, "PASS", 29)], ""),
        (
            "verify-backup",
            [backup(1, "FAIL", 1), backup(90, "PASS", 80)],
            "verification with PASS is 3 days old",
        ),
        ("verify-backup", [backup(1, "FAIL", 1)], "no verification with PASS"),
    ],
)
def test_age_problem_reports_stale_backups_and_verifications(
    template: str, backups: list[Backup], message: str
) -> None:
    found = age_problem(Catalog(NOW, backups), backups, template, timedelta(hours=30), first=False, namespace="")
    assert message in found and bool(message) == bool(found)


def test_scheduled_day_is_the_day_on_which_the_run_was_due() -> None:
    assert scheduled_day(cron_run("2026-11-20T23:59:00Z")) == "20261120"
    assert scheduled_day({"metadata": {"creationTimestamp": "2026-11-21T00:10:00Z"}}) == "20261121"


@pytest.mark.parametrize("text", ["cluster=other", "exclude", "exclude='a", "dry-run=true", "backup=x"])
def test_annotation_with_a_target_or_an_unknown_parameter_is_rejected(text: str) -> None:
    for template in ("backup", "verify-backup"):
        with pytest.raises(BadParameters, match=f"its annotation tiphys.dev/{template}"):
            annotated_parameters(built(template), cluster("shop", {f"tiphys.dev/{template}": text}))


@pytest.mark.parametrize("name", CRONS)
def test_the_schedule_names_no_cluster_and_never_overlaps(name: str) -> None:
    manifest = built(name)
    spec = manifest["spec"]
    assert (spec["concurrencyPolicy"], spec["timezone"], spec["startingDeadlineSeconds"]) == ("Forbid", "UTC", 10800)
    assert [p["name"] for p in spec["workflowSpec"]["arguments"]["parameters"]] == ["template", "max-age-hours"]
    assert spec["workflowSpec"]["arguments"]["parameters"][0]["value"] == CRONS[name]
    template = built(spec["workflowSpec"]["workflowTemplateRef"]["name"])["spec"]
    assert template["serviceAccountName"] == "tiphys-schedules"
    assert "synchronization" not in template, "it would hold the lock that its own runs wait for"
    assert not_honoured({f"{name}.yaml": manifest}) == []


@pytest.mark.variation
def test_template_accounts_exist_and_can_write_results_and_list_clusters(templates: list[dict[str, Any]]) -> None:
    accounts = {item["metadata"]["name"] for item in documents("service-accounts.yaml")}
    bound = [item for item in documents("roles.yaml") if item["kind"] == "RoleBinding"]
    for binding in bound:
        assert {subject["name"] for subject in binding["subjects"]} <= accounts
    for template in templates:
        name = template["metadata"]["name"]
        account = template["spec"]["serviceAccountName"]
        assert may(account, "POST", "/apis/argoproj.io/v1alpha1/namespaces/x/workflowtaskresults"), name
        lists_clusters = may(account, "GET", "/apis/mysql.oracle.com/v2/namespaces/x/innodbclusters")
        assert lists_clusters == (name != "notify-test"), name


def test_backup_accounts_cannot_change_a_cluster() -> None:
    clusters = "/apis/mysql.oracle.com/v2/namespaces/x/innodbclusters"
    for account in ("tiphys-backups", "tiphys-schedules"):
        for method in ("POST", "PATCH", "DELETE"):
            assert not may(account, method, f"{clusters}/demo" if method != "POST" else clusters)
        assert not may(account, "POST", "/api/v1/namespaces/x/pods/demo-0/exec")
    assert not may("tiphys-schedules", "GET", "/api/v1/namespaces/x/secrets/demo-root")
    assert not may("tiphys-runbooks", "DELETE", f"{clusters}/demo")


TEMPLATES = ("backup", "restore", "prune-backups", "failover-drill", "scale-cluster", "verify-backup")


@pytest.mark.variation
@pytest.mark.parametrize("holder", ["failover-drill", "restore", "backup"])
def test_scheduled_backup_waits_for_the_run_that_holds_the_cluster_mutex(holder: str) -> None:
    world = World(
        yaml.dump_all([built(name) for name in TEMPLATES], Dumper=getattr(yaml, "CSafeDumper", yaml.SafeDumper)),
        limits={"tiphys/ConfigMap/tiphys-settings/max-concurrent-runs": 10},
    )

    def play(manifest: dict[str, Any]) -> Play:
        return Play(world, manifest, lambda node, pod: None).go()

    more = {"restore": {"backup": "x"}, "failover-drill": {"fault": "crash"}}
    values = {"cluster": "shop", **more.get(holder, {})}
    parameters = [{"name": name, "value": value} for name, value in values.items()]
    spec = {"workflowTemplateRef": {"name": holder}, "arguments": {"parameters": parameters}}
    held = play({"kind": "Workflow", "metadata": {"name": "held"}, "spec": spec})
    assert held.phase == "Running"
    waiting = play(new_workflow(built("backup"), cluster("shop"), "20261120"))
    assert waiting.phase == "Pending" and "tiphys/Mutex/cluster-shop" in waiting.status["message"]
    first, second = (
        play(new_workflow(built("prune-backups"), cluster("shop"), day)) for day in ("20261120", "20261121")
    )
    assert (first.phase, second.phase) == ("Running", "Pending")
    # A verification does not wait for the cluster's mutex, because it works on a scratch cluster.
    # A backup of a different cluster does not wait either.
    assert play(new_workflow(built("verify-backup"), cluster("shop"), "20261120")).phase == "Running"
    assert play(new_workflow(built("backup"), cluster("bank"), "20261120")).phase == "Running"


def test_only_a_valid_schedule_replaces_the_nightly_backup(kube: Kube) -> None:
    own = {"tiphys.dev/backup-schedule": "0 * * * *", "tiphys.dev/weekly-backup": "day=friday"}
    kube.create("innodbclusters", cluster("own", own))
    kube.create("innodbclusters", cluster("typo", {"tiphys.dev/backup-schedule": "hourly"}))
    assert run("backup").runs == "backup-own-20261120-weekly backup-typo-20261120"
    assert run("prune-backups").started == 2
