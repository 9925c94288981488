"""Tests of every pair of runbooks: the declarations predict what the rendered manifests do on the engine's locks."""

import json
from datetime import timedelta
from functools import partial
from pkgutil import resolve_name
from typing import Any

import pytest
import yaml

from eventsources.triggerable import INTERNAL_LABEL, triggerable
from steps.clients.kube.workflows import has_not_started, lock_wait_message, resume_patch, suspended_nodes
from steps.core.runbook import Declaration, Disruption, declarations, lock_owner, priority_of
from steps.drills.faults.registry import FAULTS
from steps.orchestration.stuck.waits import why_waiting
from tests.help import PROJECT
from tests.help.local.engine_simulation import STORED_SPEC, End, Play, World
from tests.help.workflows.rendered_templates import manifests
from tiphys.merge_patch import merge
from workflows import rolling_restart

MANIFESTS = manifests("WorkflowTemplate")
SETTINGS = yaml.safe_load((PROJECT / "manifests/base/settings.yaml").read_text())["data"]
RULES = declarations()
LISTED = [name for name, each in MANIFESTS.items() if INTERNAL_LABEL not in each["metadata"]["labels"]]
DRY = [name for name, each in RULES.items() if each.dry_run]
REPAIRS = ["rebuild-member", "recover-table", "switch-primary", "undo-transaction"]
OUTPUTS = {
    **dict.fromkeys(("go", "goes-on", "sound"), "true"),
    **dict.fromkeys(("needs-approval", "needs-backup", "goes-back", "full", "restores"), "false"),
    "node": "node-1",
}
STORED: dict[tuple[str, str, str], dict[str, Any]] = {}
"""The spec that the engine has checked and stored for the first run with these arguments. Later runs start with it."""


class Run(Play):
    """A run whose preflight succeeds, and whose first other step keeps running until `finish` is called."""

    def __init__(self, world: World, template: str, cluster: str = "a", dry: str = "false", **outputs: str) -> None:
        world.now += timedelta(seconds=1)
        given = {"cluster": cluster, "dry-run": dry}
        parameters = [
            {"name": each["name"], "value": given.get(each["name"], each.get("value", "x"))}
            for each in MANIFESTS[template]["spec"]["arguments"]["parameters"]
        ]
        spec = {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": parameters}}
        metadata = {"name": f"{template}-{world.now:%M%S}"}
        stored = STORED.setdefault((template, cluster, dry), {})
        self.outputs = OUTPUTS | {name.replace("_", "-"): value for name, value in outputs.items()}
        workflow = {"kind": "Workflow", "metadata": metadata, "spec": spec | priority_of(template), "status": stored}
        super().__init__(world, workflow)
        self.script = lambda node, pod: (
            End(outputs=self.outputs) if node.endswith(("preflight(0)", "notify(0)")) else None
        )
        assert not self.go().ended, self.status["message"]
        stored[STORED_SPEC] = self.status[STORED_SPEC]

    @property
    def works(self) -> bool:
        return any(not view.finished for view in self.go().pods.values())

    def finish(self) -> None:
        self.script = lambda node, pod: End(outputs=self.outputs)
        assert self.go().phase == "Succeeded", self.phases()


def new_world(slots: int = 4) -> World:
    limits = {"max-concurrent-runs": slots, "max-concurrent-dry-runs": SETTINGS["max-concurrent-dry-runs"]}
    world = World(limits={f"tiphys/ConfigMap/tiphys-settings/{key}": int(value) for key, value in limits.items()})
    world.limits |= {"tiphys/ConfigMap/tiphys-slots/max-concurrent-verifications": slots}
    world.manifests = list(MANIFESTS.values())
    return world


def outcome(first: Declaration, second: Declaration) -> str:
    """Return what happens if `second` starts while `first` works on the same cluster.

    "yield" means that both run, and that the backup continues or is retried if it loses its server.
    """
    if {first.lock.run, first.lock.work} & {second.lock.run, second.lock.work} - {None}:
        return "wait"
    pair = {first.name: second, second.name: first}
    return "yield" if "backup" in pair and pair["backup"].disruptions else "together"


def test_every_template_has_a_declaration() -> None:
    assert set(MANIFESTS) == set(RULES)


def test_every_public_runbook_has_a_summary():
    assert [name for name in LISTED if '"globalName": "summary"' not in json.dumps(MANIFESTS[name])] == []


@pytest.mark.parametrize("name", MANIFESTS)
def test_declaration_matches_its_template(name: str) -> None:
    rules, spec = RULES[name], MANIFESTS[name]["spec"]
    parameters = {each["name"] for each in spec.get("arguments", {}).get("parameters", [])}
    templates = {each["name"]: each for each in spec["templates"]}
    assert spec["serviceAccountName"] == rules.account
    assert bool(rules.dry_run) == ("dry-run" in parameters)
    assert set(rules.narrowed) <= set(rules.webhook or ()) <= parameters
    brakes = {"abort-no-quorum-seconds", "abort-no-primary-seconds", "abort-write-downtime-seconds"}
    requests_to_any_address = {"app-url", "app-verify-tls"}
    losses = {"delete-emptydir-data", "force", "empty-dir", "unmanaged"}
    assert not set(rules.webhook or ()) & (requests_to_any_address | brakes | losses | {"allow-outage", "replace"})
    assert set(rules.disruptions) <= set(templates)
    assert rules.approval == ("needs-approval" in json.dumps(spec))
    if rules.rollback:
        assert callable(resolve_name(rules.rollback)) and spec["onExit"]
    for each in (spec, *templates.values()):
        requests = [lock for kind in each.get("synchronization", {}).values() for lock in kind]
        assert len(requests) <= 1, "a request for several locks blocks all of their queues"
        # On Argo 3.7.15, a restore waited forever for the mutex of its own suspend step, which had succeeded.
        assert not (requests and "suspend" in each), "Argo may not release the lock of a suspend template"
        assert not (requests and each.get("timeout", "87600h") != "87600h") or each["name"] == "topology-undo"


@pytest.mark.parametrize("name", MANIFESTS)
def test_runbooks_that_share_a_step_agree_on_its_disruption(name: str) -> None:
    """The incident filter knows only a pod's template, so one declaration of a step applies to every runbook."""
    pods = {each["name"] for each in MANIFESTS[name]["spec"]["templates"] if "container" in each}
    declared = {pair for each in RULES.values() for pair in each.disruptions.items()}
    effective = {(step, effect) for step, effect in declared if step in pods}
    exit_handler = ("drill-undo", Disruption.FAULT)
    assert effective - {exit_handler} == RULES[name].disruptions.items() - {exit_handler}


# Each case runs every runbook as the second one.
@pytest.mark.quick_cases("backup", "check-cluster", "repair-cluster", "restore", "scale-cluster")
@pytest.mark.parametrize("first", LISTED)
def test_manifests_behave_as_the_declarations_predict(first: str) -> None:
    world = new_world()
    assert Run(world, first).works
    holders = {key: set(names) for key, names in world.locks.holders.items()}
    for second in LISTED:
        waits = outcome(RULES[first], RULES[second]) == "wait"
        assert Run(world, second).works != waits, second
        assert Run(world, second, cluster="b").works, f"{second} on another cluster"
        world.locks.holders = {key: set(names) for key, names in holders.items()}
        world.locks.waiters.clear()


def test_main_step_keeps_its_locks_if_it_has_a_timeout(monkeypatch: pytest.MonkeyPatch) -> None:
    def locks(manifest: dict[str, Any], name: str = "rolling-restart-steps") -> list[dict[str, Any]]:
        """Return the locks in the order in which a run with an approval requests them."""
        [template] = [each for each in manifest["spec"]["templates"] if each["name"] == name]
        assert not ("synchronization" in template and template.get("timeout") == "1h")
        steps = [step for group in template.get("steps", []) for step in group if step["template"] != name]
        own = [template["synchronization"]] if "synchronization" in template else []
        return own + [lock for step in steps for lock in locks(manifest, step["template"])]

    monkeypatch.setattr(rolling_restart, "container", partial(rolling_restart.container, timeout="1h"))
    assert locks(rolling_restart.build().to_dict()) == locks(MANIFESTS["rolling-restart"])


def test_safety_rules_hold_for_every_pair() -> None:
    backup = RULES["backup"]
    restarting = {name for name, each in RULES.items() if set(each.disruptions.values()) - {Disruption.SWITCH}}
    cures = {"rebuild-member", "resize-storage", "set-resources"}
    for name in (restarting | {"restore", "load-sample-data", "backup"}) - cures:
        assert outcome(backup, RULES[name]) == "wait", name
    assert [outcome(backup, RULES[name]) for name in REPAIRS] == ["yield", "together", "yield", "together"]
    assert all(RULES[name].priority > backup.priority and not RULES[name].limited for name in REPAIRS)
    # `recover-table` works on a scratch server, and takes the cluster lock for its swap.
    changing = [each for each in RULES.values() if (each.changes or each.disruptions) and each.name != "recover-table"]
    # A move can take hours, so repairs do not wait for it. `set-topology` refuses a cluster that is moving in.
    moves = [RULES["migrate-in"], RULES["cut-over"]]
    beside = {each.name for each in [backup, *changing] for move in moves if outcome(move, each) != "wait"}
    assert beside == {each.name for each in changing if each.priority} - {"restore"} | {"set-topology"}
    changing = [each for each in changing if each not in moves]
    assert {outcome(first, second) for first in changing for second in changing} == {"wait"}
    assert {outcome(each, RULES["check-cluster"]) for each in RULES.values()} == {"together"}


@pytest.mark.parametrize("name", LISTED)
def test_run_waits_for_a_slot_only_if_it_is_limited(name: str) -> None:
    world = new_world(slots=1)
    backup, run = Run(world, "backup", cluster="b"), Run(world, name)
    assert run.works != (RULES[name].limited and not RULES[name].own_slots)
    backup.finish()
    assert run.works
    run.finish()
    assert not world.locks.holders_and_waiters()


@pytest.mark.parametrize("name", ["restore", "recover-table", "undo-transaction", "promote-standby"])
def test_recovery_does_not_wait_for_the_backups_of_other_clusters(name: str) -> None:
    world = new_world(slots=1)
    assert Run(world, "backup", cluster="source").works and not Run(world, "backup", cluster="b").works
    assert Run(world, name).works


def test_restore_waits_only_for_the_running_backup_of_its_target_and_says_how_to_stop_it() -> None:
    world = new_world()
    running, queued, restore = (Run(world, name) for name in ("backup", "backup", "restore"))
    assert running.works and not restore.works
    name = running.workflow["metadata"]["name"]
    assert why_waiting(restore.workflow, [running.workflow], []).endswith(f"tiphys stop {name} -n tiphys)")
    assert why_waiting(queued.workflow, [running.workflow], []).endswith(f"held by {name}")
    started_meanwhile = {**running.workflow, "metadata": queued.workflow["metadata"]}
    assert not why_waiting(queued.workflow, [started_meanwhile], [])
    running.finish()
    assert restore.works and not queued.works


def test_verifications_wait_for_each_other_but_backups_do_not() -> None:
    world = new_world(slots=1)
    assert Run(world, "verify-backup").works and not Run(world, "verify-backup", cluster="b").works
    assert Run(world, "backup").works


def test_own_slots_have_a_limit() -> None:
    limits = yaml.safe_load((PROJECT / "manifests/base/slots.yaml").read_text())["data"]
    assert set(limits) == {each.own_slots for each in RULES.values()} - {""}


@pytest.mark.parametrize("name", DRY)
def test_dry_run_neither_waits_nor_blocks(name: str) -> None:
    world = new_world(slots=1)
    assert Run(world, name, dry="true").works and Run(world, name).works
    assert Run(world, name, dry="true").works


@pytest.mark.parametrize("name", ["scale-cluster", "undo-transaction"])
@pytest.mark.parametrize("value", ["True", " YES ", "on", "1", "false", "No", "maybe", ""])
def test_only_values_that_the_step_reads_as_true_skip_the_queue(name: str, value: str) -> None:
    world = new_world()
    Run(world, name)
    is_dry = value in ("True", " YES ", "on", "1") or (value, name) == ("", "undo-transaction")
    assert Run(world, name, dry=value).works == is_dry


@pytest.mark.parametrize("name", [name for name, each in RULES.items() if each.needs_approval])
def test_run_that_waits_for_approval_holds_no_lock_and_queues_again_afterwards(name: str) -> None:
    world = new_world(slots=1)
    run = Run(world, name, needs_approval="true")
    asks = OUTPUTS | {"asks-approval": "true"}
    run.script = lambda node, pod: End(outputs=asks)
    assert suspended_nodes(run.go().workflow)
    assert not world.locks.holders_and_waiters()

    other = Run(world, name)
    assert other.works
    run.script = lambda node, pod: End() if node.endswith("answer(0)") else None
    run.workflow = merge(run.workflow, resume_patch(run.workflow, {"approve": "YES"}))
    assert run.works == (name == "end-sessions")  # It must not queue behind the run that is stuck.
    other.script = lambda node, pod: End(outputs=OUTPUTS)
    other.go()
    assert run.works


@pytest.mark.parametrize("busy", ["a", "b"])
@pytest.mark.parametrize("repair", REPAIRS)
def test_run_that_is_queued_behind_a_backup_does_not_block_a_repair(repair: str, busy: str) -> None:
    world = new_world(slots=1)
    Run(world, "backup", cluster=busy)
    assert not Run(world, "rolling-restart").works
    assert Run(world, repair).works


def test_run_that_waits_for_a_repair_holds_no_slot_and_is_outranked() -> None:
    world = new_world(slots=1)
    repair, restart, switch = (Run(world, name) for name in ("rebuild-member", "rolling-restart", "switch-primary"))
    assert Run(world, "backup", cluster="b").works
    repair.finish()
    assert switch.works and not restart.works


def test_drill_releases_the_cluster_lock_before_a_queued_repair_starts() -> None:
    world = new_world()
    drill, switch = Run(world, "failover-drill"), Run(world, "switch-primary")
    drill.script = lambda node, pod: None if pod["spec"]["containers"][0]["command"][1] == "drill-undo" else End()
    assert drill.works and not switch.works
    drill.finish()
    assert switch.works


@pytest.mark.parametrize("name", ["backup", "rolling-restart", "failover-drill", "switch-primary", "repair-cluster"])
def test_queued_run_counts_as_not_started(name: str) -> None:
    world = new_world()
    first, queued = Run(world, "scale-cluster"), Run(world, name)
    assert first.works and not queued.works
    assert not has_not_started(first.workflow)
    assert has_not_started(queued.workflow)
    assert why_waiting(queued.workflow, [first.workflow], []).endswith(f"held by {first.workflow['metadata']['name']}")
    assert "Waiting for" in (lock_wait_message(queued.workflow) or queued.status["message"])
    first.finish()
    assert queued.works and not has_not_started(queued.workflow)


def test_every_fault_belongs_to_a_runbook_with_a_rollback() -> None:
    assert all((owner := lock_owner(name)) and owner.rollback for name in (*FAULTS, "drain-node"))


def test_reap_has_time_for_the_slowest_rollback() -> None:
    [step] = [each for each in MANIFESTS["reap-once"]["spec"]["templates"] if each["name"] == "reap"]
    assert int(step["timeout"].removesuffix("s")) > max(each.rollback_seconds for each in RULES.values())


def test_webhook_parameters_are_the_released_ones() -> None:
    lines = (PROJECT / "tests/data/released-webhook-parameters.txt").read_text().splitlines()
    expected: dict[str, Any] = {name: parameters for name, *parameters in map(str.split, lines)}
    size = ["cpu", "memory", "storage-class", "profile"]
    expected["restore"] += ["dry-run", *size, "mask", "ttl"]
    expected["deploy-cluster"] += [*size, "dry-run", "ttl"]
    expected["delete-cluster"] = ["cluster", "dry-run", "accept"]
    expected["deploy-cluster"].insert(expected["deploy-cluster"].index("timeout-seconds"), "drills")
    expected["backup"].append("keep-days")
    expected["switch-primary"] += ["off-node", "max-pause-seconds"]
    for drill in ("failover-drill", "node-drain-drill"):
        expected[drill].append("max-app-downtime-seconds")
    assert {each.name: [parameter.name for parameter in each.parameters] for each in triggerable()} == expected
