"""Tests of the advice of a step that gives none itself."""

from types import SimpleNamespace

import pytest

from steps.cluster.model import client
from steps.cluster.model.policy.protection import ASKS
from steps.cluster.model.resource import Cluster
from steps.core.advice import CLAIMS, Risk, dumps, loads
from steps.core.runbook import declarations
from steps.core.submission import submit
from steps.orchestration.diagnosis import diagnose
from steps.orchestration.diagnosis.causes import then_check, wait_then_check
from steps.orchestration.diagnosis.follow_up import follow_up
from tests.help.workflows.rendered_templates import built
from tiphys.argo.arguments import workflow

VALUES = {"namespace": "shop", "cluster": "db", "keep": "0", "dry_run": False}
PURGE = submit("purge-binlogs", "The volume is full.", cluster="db", keep=0)
RESIZE = submit("resize-storage", "The volume is full.", cluster="db", storage="3Gi")


@pytest.fixture
def advised(monkeypatch, tmp_path):
    """The advice of the diagnosis, as a list that a test can change."""
    entries = [PURGE, RESIZE]
    kube = SimpleNamespace(find_cluster=lambda name: Cluster(metadata={"name": name}))
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setattr(client, "connect", lambda namespace: kube)
    monkeypatch.setattr(diagnose, "diagnose_cluster", lambda cluster: diagnose.Diagnosis(advice=entries))
    return entries


@pytest.fixture
def real_run(monkeypatch, tmp_path):
    """A function that returns the advice after a dry run with the given arguments."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    monkeypatch.setenv("TIPHYS_WORKFLOW", "dry")

    def advice_after(runbook, arguments, planned=None):
        run = workflow(runbook, {**arguments, "cluster": "db", "dry-run": "true"})
        monkeypatch.setattr(client, "connect", lambda namespace: SimpleNamespace(get=lambda kind, name: run))
        [entry] = follow_up(runbook, VALUES | {"dry_run": True}, is_refused=False, planned=planned)
        return entry

    return advice_after


@pytest.mark.parametrize("runbook", [name for name, each in declarations().items() if each.dry_run])
def test_real_run_omits_exactly_the_defaults_of_the_template(real_run, runbook):
    declared = built(runbook)["spec"]["arguments"]["parameters"]
    defaults = {each["name"]: each["value"] for each in declared if "value" in each}
    needed = {"cluster": "db", "dry-run": "false"} if defaults["dry-run"] == "true" else {"cluster": "db"}
    assert real_run(runbook, defaults).parameters == needed
    # An explicit value stays, even if it is empty, zero or the default of another runbook.
    for value in ("", "0", "false", "900"):
        others = {name: value for name in defaults if defaults[name] != value and name not in ("dry-run", *CLAIMS)}
        assert real_run(runbook, others).parameters == others | needed


def test_real_run_of_a_custom_runbook_keeps_every_argument(real_run):
    assert real_run("ours", {"tables": ""}).parameters == {"cluster": "db", "tables": "", "dry-run": "false"}


@pytest.mark.parametrize(
    ("runbook", "planned", "risk"),
    [
        ("scale-cluster", Risk.NONE, Risk.NONE),
        ("scale-cluster", None, Risk.DOWNTIME),
        ("recover-table", Risk.NONE, Risk.NONE),
        ("recover-table", None, Risk.DATA_LOSS),
        ("ours", Risk.NONE, Risk.DATA_LOSS),
    ],
)
def test_real_run_has_the_risk_of_the_plan_if_that_is_known(real_run, runbook, planned, risk):
    entry = real_run(runbook, {}, planned)
    assert entry.risk is risk and ("is lost" in entry.reason) == (risk is Risk.DATA_LOSS)


def test_cure_never_advises_itself(advised):
    assert follow_up("purge-binlogs", VALUES, is_refused=False) == [RESIZE]
    advised.remove(RESIZE)
    [entry] = follow_up("purge-binlogs", VALUES, is_refused=False)
    assert "has not removed the cause" in entry.manual


def test_routine_change_is_followed_by_the_diagnosis_only_if_it_is_refused(advised):
    assert follow_up("rolling-restart", VALUES, is_refused=True) == advised
    assert follow_up("rolling-restart", VALUES, is_refused=False) == []


def test_step_that_asks_for_approval_gives_no_advice(advised, tmp_path):
    (tmp_path / ASKS).write_text("true")
    assert follow_up("purge-binlogs", VALUES, is_refused=False) == []


def test_failed_diagnosis_does_not_fail_the_cure(advised, monkeypatch):
    monkeypatch.setattr(diagnose, "diagnose_cluster", lambda cluster: 1 / 0)
    assert [each.runbook for each in follow_up("purge-binlogs", VALUES, is_refused=False)] == ["check-cluster"]


def test_waiting_and_the_cluster_do_not_depend_on_the_wording():
    waiting = wait_then_check("Give it a minute", "It is starting.", "db", "shop")
    acting = then_check("Wait no longer, and free the node", "It is stuck.", "db", "shop")
    assert waiting.is_wait and not acting.is_wait
    (read,) = loads(dumps([waiting]))
    assert read.is_wait and read.concerns("db") and not read.concerns("db2")
    (old,) = loads('[{"reason": "db: it is starting.", "risk": "none", "manual": "Wait for it."}]')
    assert old.is_wait and old.concerns("db")
