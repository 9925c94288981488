"""Runs the examples of docs/pipelines.md, and interrupts their calls."""

import json
import shlex
from datetime import datetime

import pytest

from steps.backups.catalog.listing import finished_backups
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import is_over, nodes_of, running_steps
from steps.drills.faults.drain.eviction import WORKFLOW_LABEL
from steps.orchestration.child_runs import CALLER_UID
from tests.help import PROJECT
from tests.help.application.clients import ALL_HABITS, Habit
from tests.help.programs.needed_programs import require
from tests.help.scenarios.platform_run import wait_for
from tests.scenarios.conformance.busy_cases import primary
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from workflows.building.containers import IMAGE

pytestmark = [pytest.mark.variation, pytest.mark.timeout(2400)]

EXAMPLES = PROJECT / "examples/pipelines"


@pytest.fixture(scope="module", autouse=True)
def examples(platform, options):
    for file in EXAMPLES.glob("*.yaml"):
        platform.kubectl(
            "create",
            "--validate=false",
            "--filename=-",
            stdin=file.read_text().replace(IMAGE, options.step_image or IMAGE),
        )
    yield
    platform.kubectl("delete", f"--filename={EXAMPLES}", "--wait=false")


def children_of(platform, caller):
    uid = platform.kube.get("workflows", caller)["metadata"]["uid"]
    called = platform.kube.all("workflows", "tiphys.dev/trigger=call")
    return [run for run in called if run["metadata"].get("annotations", {}).get(CALLER_UID) == uid]


def notes(subject):
    return [each.keep.note for each in finished_backups(subject.bucket) if each.keep and each.cluster == subject.name]


def seconds_of(status):
    return (datetime.fromisoformat(status["finishedAt"]) - datetime.fromisoformat(status["startedAt"])).total_seconds()


def test_migration_reaches_production_only_if_it_works_on_the_copy(runs, platform, subject):
    schema = subject.shop.schema
    secret = platform.succeeds("create-database", cluster=subject.name, database=schema).outputs["secret"]
    subject.shop.commit(f"CREATE TABLE {schema}.emails (id INT PRIMARY KEY, email CHAR(1))")
    subject.shop.commit(f"INSERT INTO {schema}.emails VALUES (1, 'a'), (2, 'a')")
    rehearsal = {"database": schema, "max_write_downtime_seconds": 300}
    with runs.beside_application():
        failed, done = (
            platform.run("safe-migration", RUN_SECONDS, cluster=subject.name, secret=secret, sql=sql, **rehearsal)
            for sql in ("ALTER TABLE emails ADD UNIQUE (email)", 'ALTER TABLE emails ADD `a "b` INT')
        )
    assert failed.phase == "Failed" and "Duplicate entry" in platform.logs(failed), platform.logs(failed)
    assert "on-production" not in {node["displayName"] for node in nodes_of(failed.workflow).values()}
    assert done.phase == "Succeeded", platform.logs(done)
    assert all(subject.everywhere(f"SHOW COLUMNS FROM {schema}.emails LIKE 'a \"b'"))
    assert {f"before {failed.name}", f"before {done.name}"} <= set(notes(subject))
    assert not platform.kube.clusters("tiphys.dev/scratch")


def start_gate(platform, subject):
    caller = platform.submit("release-gate", cluster=subject.name, fault="switchover", budget_seconds=300)

    def is_measuring():
        has_ended = is_over(platform.kube.get("workflows", caller))
        assert not has_ended, f"the gate ended too early:\n{platform.logs(platform.ended(caller))}"
        return any("measure" in step for child in children_of(platform, caller) for step in running_steps(child))

    wait_for(lambda: is_measuring() and subject.lock(), "the drill to begin", RUN_SECONDS)
    return caller


def test_gate_finds_its_drill_again_after_its_pod_is_lost(runs, platform, subject):
    before = primary(subject)
    # A switchover is refused while the application runs DDL, and the gate does not repeat a refused drill.
    with runs.beside_application(habits=ALL_HABITS - {Habit.DDL}):
        caller = start_gate(platform, subject)
        [pod] = platform.kube.all("pods", f"{WORKFLOW_LABEL}={caller}")
        platform.kube.delete("pods", name_of(pod))
        done = platform.ended(caller, RUN_SECONDS)
    assert done.phase == "Succeeded" and float(done.outputs["write-downtime-seconds"]) > 0, platform.logs(done)
    assert len([node for node in nodes_of(done.workflow).values() if node["type"] == "Pod"]) == 2
    assert len(children_of(platform, caller)) == 1 and primary(subject) != before and not subject.lock()


def test_stopped_gate_stops_its_drill(platform, subject):
    caller = start_gate(platform, subject)
    platform.kube.patch("workflows", caller, {"spec": {"shutdown": "Stop"}})
    assert platform.ended(caller).phase == "Failed"
    [child] = children_of(platform, caller)
    assert child["spec"]["shutdown"] == "Stop"
    assert platform.ended(name_of(child), RUN_SECONDS).phase == "Failed"
    assert subject.wait_until_healthy() and not subject.lock()


def test_loop_starts_one_run_for_each_item_and_keeps_its_text(platform, subject):
    texts = ['a "b" $c; `d` = é', "--help"]
    values = {"cluster": subject.name, "keep-days": "1", "note": "{{item}}"}
    step = {
        "name": "backup",
        "templateRef": {"name": "backup", "template": "call"},
        "arguments": {"parameters": [{"name": name, "value": value} for name, value in values.items()]},
        "withParam": json.dumps(texts),
    }
    spec = {"entrypoint": "main", "templates": [{"name": "main", "steps": [[step]]}]}
    workflow = {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"generateName": "loop-"}}
    done = platform.ended(name_of(platform.kube.create("workflows", workflow | {"spec": spec})), RUN_SECONDS)
    assert done.phase == "Succeeded" and set(texts) <= set(notes(subject)), platform.logs(done)
    children = children_of(platform, done.name)
    assert len(children) == len([node for node in nodes_of(done.workflow).values() if node["type"] == "Pod"]) == 2
    first = min(each["metadata"]["creationTimestamp"] for each in children)
    last = max(each["status"]["finishedAt"] for each in children)
    added = seconds_of(done.workflow["status"]) - seconds_of({"startedAt": first, "finishedAt": last})
    print(f"The caller took {added:.0f} s longer than its runs.")


def hook_options(options, **values):
    values["image"] = options.step_image or IMAGE
    return [str(EXAMPLES / "backup-hook"), *(f"--set=backup.{name}={value}" for name, value in values.items())]


def test_hook_backs_up_once_the_cluster_exists(platform, subject, options):
    for cluster in ("not-yet", subject.name):
        rendered = platform.call(
            require("helm"), "template", cluster, *hook_options(options, cluster=cluster, namespace=platform.namespace)
        )
        platform.kubectl("create", "--validate=false", "--filename=-", stdin=rendered)
        platform.kubectl("wait", "--for=condition=Complete", f"job/{cluster}-backup", "--timeout=300s")
        platform.kubectl("delete", f"job/{cluster}-backup", "--wait=false")
    assert not platform.kube.all("workflows", "tiphys.dev/cluster=not-yet")
    assert f"before version 1.0.0 of {subject.name}" in notes(subject)


@pytest.mark.kubernetes
def test_hook_under_helm_in_another_namespace(runs, platform, subject, options):
    other = f"{platform.namespace}-apps"
    platform.kubectl("create", "namespace", other)
    runs.cleanup.callback(platform.kubectl, "delete", "namespace", other)
    platform.kubectl("label", "namespace", other, "pod-security.kubernetes.io/enforce=restricted")
    platform.kubectl("create", "serviceaccount", "hooks", "-n", other)
    [binding] = [line for line in (PROJECT / "docs/pipelines.md").read_text().splitlines() if "rolebinding" in line]
    platform.kubectl(*shlex.split(binding.replace("apps", other).replace("orders", platform.namespace))[1:])
    runs.cleanup.callback(platform.kubectl, "delete", "rolebinding", "hooks")
    for cluster in ("not-yet", subject.name):
        chart = hook_options(options, cluster=cluster, namespace=platform.namespace, serviceAccount="hooks")
        platform.call(require("helm"), "upgrade", "--install", "shop", "-n", other, *chart)
    assert [note for note in notes(subject) if note.endswith(" of shop")] == ["before version 1.0.0 of shop"]
