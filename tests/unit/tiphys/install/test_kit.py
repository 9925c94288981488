"""Tests of the schedules, pods and settings in the manifests that `tiphys install --kit` applies."""

import copy
import json
from datetime import UTC, datetime, timedelta

import pytest

from steps.core.timestamps import format_time
from steps.orchestration.schedules.idle import IDLE_LABEL
from tests.help.local.engine_simulation import Play, World
from tests.help.tiphys.overlays import MANIFESTS
from tiphys.install import artifacts, kustomize, parts
from tiphys.install.stagger import stagger
from tiphys.local.engine import cron

BASE = kustomize.build(MANIFESTS / "base")
KIT = [item for item in BASE if parts.part_of(item) == parts.KIT]
SUNDAY = datetime(2026, 11, 22, tzinfo=UTC)
WEDNESDAY = SUNDAY + timedelta(days=3)


def of_kind(kind, objects=KIT):
    return {item["metadata"]["name"]: item for item in objects if item["kind"] == kind}


def containers():
    for name, template in of_kind("WorkflowTemplate").items():
        yield from ((name, item) for item in template["spec"]["templates"] if "container" in item)


def stored(schedule, **labels):
    """Return a CronWorkflow with the metadata that the API server adds, dated before the first simulated day."""
    schedule = copy.deepcopy(schedule)
    schedule["metadata"] |= {"uid": "uid", "creationTimestamp": format_time(SUNDAY - timedelta(seconds=1))}
    schedule["metadata"]["labels"] |= labels
    return schedule


def runs_on(day, schedule):
    """Return the number of runs that the cron controller starts on a day."""
    schedule, runs = dict(schedule), 0
    now = cron.adjacent_times(schedule["spec"], day - timedelta(seconds=1))[1]
    while now < day + timedelta(days=1):
        plan = cron.plan(schedule, [], now, None)
        assert plan.status["conditions"] == []
        if plan.run:
            runs += 1
            schedule["status"] = {"lastScheduledTime": format_time(plan.run)}
        now = plan.next
    return runs


def pods_of_a_run(schedule, objects=KIT):
    reference = schedule["spec"]["workflowSpec"]["workflowTemplateRef"]["name"]
    needed = [of_kind("WorkflowTemplate")[reference], *of_kind("ConfigMap", objects).values()]
    play = Play(World(*map(json.dumps, needed)), cron.workflow_for(stored(schedule), SUNDAY))
    play.go()
    assert play.phase == "Succeeded"
    return len(play.created)


@pytest.mark.parametrize(("day", "namespace"), [(SUNDAY, "tiphys"), (WEDNESDAY, "team-a")])
@pytest.mark.slow
def test_idle_kit_starts_at_most_400_pods_on_the_days_of_weekly_schedules(day, namespace):
    schedules = of_kind("CronWorkflow", stagger(KIT, namespace))
    pods = {
        name: runs_on(day, stored(schedule, **{IDLE_LABEL: "true"})) * pods_of_a_run(schedule)
        for name, schedule in schedules.items()
    }
    assert pods["schedule-binlogs"] == 48
    assert pods["weekly-game-day"] + pods["weekly-verify-backup"] == 1
    assert sum(pods.values()) <= 400


def test_binlog_schedule_without_the_idle_label_runs_every_minute():
    schedule = stored(of_kind("CronWorkflow")["schedule-binlogs"])
    schedule["status"] = {"lastScheduledTime": format_time(SUNDAY)}
    next_minute = SUNDAY + timedelta(minutes=1)
    assert cron.plan(schedule, [], next_minute, None).run == next_minute


def test_no_schedule_combines_a_condition_with_a_starting_deadline():
    specs = [item["spec"] for item in of_kind("CronWorkflow").values()]
    assert ["startingDeadlineSeconds" in spec for spec in specs if "when" in spec] == [False]


def test_invalid_cron_condition_starts_nothing_and_is_reported():
    schedule = stored(of_kind("CronWorkflow")["schedule-binlogs"])
    schedule["spec"]["when"] = "{{= cronworkflow.name.Seconds() > 1 }}"
    plan = cron.plan(schedule, [], SUNDAY, None)
    assert plan.run is None
    assert plan.status["conditions"][0]["message"].startswith("spec.when: ")


def test_weekly_game_day_starts_only_if_the_calendar_is_not_installed():
    schedule = of_kind("CronWorkflow")["weekly-game-day"]
    assert (pods_of_a_run(schedule, KIT), pods_of_a_run(schedule, BASE)) == (1, 0)
    calendar = of_kind("EventSource", BASE)["calendar"]["spec"]["calendar"]["weekly-game-day"]
    assert schedule["spec"]["schedules"] == [calendar["schedule"]]


def test_stagger_shifts_only_the_minutes_and_not_in_the_default_namespace():
    before = copy.deepcopy(KIT)
    # The shift is 50 minutes, because adler32("team-a") is 138215990, which is 50 modulo 60.
    shifted = {
        name: item["spec"]["schedules"] for name, item in of_kind("CronWorkflow", stagger(KIT, "team-a")).items()
    }
    assert shifted["reap"] == ["0-59/5 * * * *"]
    assert shifted["nightly-backup"] == ["20 1 * * *"]
    assert shifted["schedule-binlogs"] == ["* * * * *"]
    assert stagger(KIT, "tiphys") == KIT == before


def test_network_policy_selects_every_step_pod_and_no_other_workflow_pod():
    policies = of_kind("NetworkPolicy", kustomize.build(MANIFESTS / "overlays/network-policies"))
    required = policies["tiphys-steps"]["spec"]["podSelector"]["matchLabels"]
    assert required == {"app.kubernetes.io/part-of": "tiphys"}
    assert [name for name, item in containers() if not required.items() <= item["metadata"]["labels"].items()] == []


def test_autoscalers_may_evict_only_archivers_and_frequent_schedules():
    safe = "cluster-autoscaler.kubernetes.io/safe-to-evict"
    protected = {safe: "false", "karpenter.sh/do-not-disrupt": "true"}
    found = [
        (name, {key: value for key, value in item["metadata"]["annotations"].items() if key != "tiphys.dev/size"})
        for name, item in containers()
    ]
    others = {name: annotations for name, annotations in found if annotations != protected}
    assert others == {
        name: {safe: "true"}
        for name in (
            "archive-binlogs",
            "follow-archive",
            "guard-joins",
            "mirror-backups",
            "reap-once",
            "schedule-binlogs-once",
        )
    }


def test_only_templates_with_artifacts_get_the_own_repository_and_the_base_has_none():
    def referring(objects):
        templates = of_kind("WorkflowTemplate", objects)
        return {name for name, item in templates.items() if "artifactRepositoryRef" in item["spec"]}

    with_artifacts = {name for name, item in containers() if item.get("outputs", {}).get("artifacts")}
    assert referring(artifacts.use_own_repository(BASE)) == with_artifacts
    assert "failover-drill" in with_artifacts and "reap-once" not in with_artifacts
    assert referring(BASE) == set()


@pytest.mark.parametrize("folder", ["base", "overlays/production", "overlays/single-node"])
def test_released_folders_do_not_set_the_kill_switch(folder):
    objects = kustomize.build(MANIFESTS / folder)
    assert "drills" not in of_kind("ConfigMap", objects)["tiphys-settings"]["data"]


@pytest.mark.parametrize("folder", ["base", "overlays/github", "overlays/production", "overlays/single-node"])
def test_released_folders_grant_nothing_outside_their_namespace(folder):
    assert not {item["kind"] for item in kustomize.build(MANIFESTS / folder)} & kustomize.CLUSTER_WIDE
