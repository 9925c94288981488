"""Tests of the step `call` against the API server. The tests set the status that Argo would."""

import pytest
import yaml

from steps.clients.kube.pods import name_of
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.orchestration import call, child_runs
from tests.help import PROJECT

pytestmark = pytest.mark.slow

REFUSED = {
    "id": "a",
    "name": "a",
    "type": "Pod",
    "phase": "Failed",
    "message": "main: Error (exit code 10): No quorum.",
    "outputs": {"exitCode": "10"},
}
FAILED = {"status": {"phase": "Failed", "nodes": {"a": REFUSED}}}


@pytest.fixture
def attempt(kube, monkeypatch, tmp_path):
    """Return a function that runs the step. `change` is patched into the child, and None deletes it."""
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    kube.create(
        "workflowtemplates", yaml.safe_load((PROJECT / "manifests/base/workflows/prune-backups.yaml").read_text())
    )
    kube.create(
        "workflows",
        {"apiVersion": "argoproj.io/v1alpha1", "kind": "Workflow", "metadata": {"name": "caller"}, "spec": {}},
    )
    follow = child_runs.follow

    def run(change, key="caller[0].prune(0)", values=("cluster=shop", "dry-run=false"), signal=""):
        def changing(client, name, interval):
            if change is None:
                kube.delete("workflows", name)
            else:
                kube.patch("workflows", name, change)
            return follow(client, name, interval)

        monkeypatch.setattr(child_runs, "follow", changing)
        monkeypatch.setattr(call, "stop_on_sigterm", lambda: lambda: signal)
        call.call.call(runbook="prune-backups", parameters=values, namespace=kube.namespace, workflow="caller", key=key)

    yield run
    kube.delete("workflowtemplates", "prune-backups")
    for each in kube.all("workflows"):
        kube.delete("workflows", name_of(each))


def children(kube):
    return kube.all("workflows", "tiphys.dev/trigger=call")


def test_failed_run_is_repeated_only_after_argo_retry(kube, attempt):
    for key in ("caller(0)[0].prune(0)", "caller(1)[0].prune(1)"):
        with pytest.raises(StepError, match="No quorum") as caught:
            attempt(FAILED, key)
        assert caught.value.exit_code == 10 and len(children(kube)) == 1
    kube.patch("workflows", "caller", {"status": {"startedAt": "2999-01-01T00:00:00Z"}})
    attempt({"status": {"phase": "Succeeded"}})
    assert len(children(kube)) == 2


@pytest.mark.parametrize("change", [None, {"spec": {"shutdown": "Terminate"}, "status": {"phase": "Succeeded"}}])
def test_deleted_or_terminated_run_is_a_failure(attempt, change):
    with pytest.raises(StepError) as caught:
        attempt(change)
    assert caught.value.exit_code == 22


def test_eviction_leaves_the_run_until_its_caller_has_ended(kube, attempt, capsys):
    waiting = {"a": {"id": "a", "type": "Suspend", "phase": "Running"}}
    with pytest.raises(Temporary):
        attempt({"status": {"phase": "Running", "nodes": waiting}}, signal="SIGTERM")
    [child] = children(kube)
    assert f"tiphys resume {name_of(child)}" in capsys.readouterr().err
    assert not child_runs.stopping(child) and not child_runs.orphans(kube.all("workflows"))
    kube.patch("workflows", "caller", {"status": {"phase": "Failed"}})
    assert child_runs.orphans(kube.all("workflows")) == [name_of(child)]


@pytest.mark.parametrize("wrong", ["dry-run=", "cluster=Not a name", "keep=1", "adopt", "adopt={{workflow.uid}}"])
def test_bad_parameter_starts_nothing(kube, attempt, wrong):
    with pytest.raises(BadParameters):
        attempt(FAILED, values=("cluster=shop", "dry-run=false", wrong))
    assert not children(kube)


def test_call_is_refused_as_an_entrypoint(kube, attempt):
    kube.patch("workflows", "caller", {"spec": {"workflowTemplateRef": {"name": "prune-backups"}}})
    with pytest.raises(Refused, match="default entrypoint"):
        attempt(FAILED)
