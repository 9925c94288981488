"""Tests of what the `restore` step returns if the server rejected some objects."""

from contextlib import contextmanager, nullcontext
from dataclasses import replace
from types import SimpleNamespace
from typing import Any

import pytest

from steps.backups.restoring.load import RestoreOutputs
from steps.cluster.model.resource import Cluster
from steps.core.errors import Incomplete
from steps.runbooks.restore import step

MISSING = RestoreOutputs("b", 1, 1.0, 1.0, "", "not-new", "", "sha256", "incomplete", "view shop.totals")


@pytest.fixture(autouse=True)
def server_without_a_view(monkeypatch: pytest.MonkeyPatch) -> None:
    @contextmanager
    def session(self: Any) -> Any:
        yield None

    resolved = SimpleNamespace(source=None, name="b", ours=False, schemas=[], tables=[], left_out="")
    for name, value in {
        "choice.client.connect": SimpleNamespace(
            cluster=lambda name: Cluster({"spec": {"instances": 3}}), find_cluster=lambda name: None
        ),
        "step.Bucket.from_environment": None,
        "request.resolve": resolved,
        "choice.read_plan": SimpleNamespace(cluster_spec=None),
        "step.check_space": [],
        "lineage.find_entry": None,
        "choice.find_entry": None,
        "step.absent_definers": [],
        "step.restore_from": MISSING,
        "step.RestoredLogins": SimpleNamespace(adapt=lambda plan: plan, describe=lambda: ""),
    }.items():
        monkeypatch.setattr(f"steps.runbooks.restore.{name}", lambda *_, value=value, **__: value)
    for name, value in {
        "root_credentials": None,
        "query": [("",)],
        "wait_for_members": "",
        "log_disabled_events": None,
        "short_history": nullcontext(),
        "wait_for_primary": "127.0.0.1",
        "read_topology": SimpleNamespace(members=(), online=1),
    }.items():
        monkeypatch.setattr(f"steps.backups.restoring.primary.{name}", lambda *_, value=value, **__: value)
    monkeypatch.setattr(step.Target, "session", session)
    monkeypatch.setattr(step, "conclude", lambda cluster, primary, outputs, logins, **_: outputs)


def run(**options: Any) -> Any:
    arguments = [
        "--namespace=shop",
        "--cluster=demo",
        "--backup=b",
        *(f"--{name}={value}" for name, value in options.items()),
    ]
    with step.restore.make_context("restore", arguments) as context:
        return step.restore.call(**context.params)


def test_incomplete_restore_exits_with_40_and_keeps_its_outputs() -> None:
    with pytest.raises(Incomplete, match=r"view shop.totals.*accept-missing=true") as caught:
        run()
    assert caught.value.exit_code == 40
    assert caught.value.outputs.missing_objects == "view shop.totals"
    assert caught.value.outputs.summary.startswith("Incomplete: restored 1 row from b into demo")


def test_incomplete_restore_succeeds_with_accept_missing() -> None:
    assert run(**{"accept-missing": "true"}).verdict == "incomplete"


def test_restore_that_loses_a_member_is_incomplete(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(step, "restore_from", lambda *_, **__: replace(MISSING, verdict="complete", missing_objects=""))
    monkeypatch.setattr("steps.backups.restoring.primary.wait_for_members", lambda *_: "demo-2")
    with pytest.raises(Incomplete, match=r"member demo-2 \(left the group"):
        run()
