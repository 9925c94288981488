"""The record of a change, and the names in lists and notifications."""

from dataclasses import replace

import pytest

from steps.cluster.model.people import SUBMITTED_BY, Person
from steps.cluster.model.policy.approved_plan import REQUESTED
from steps.core.outputs import PLAN
from steps.orchestration.notify.run import Run
from steps.orchestration.notify.wording import Wording
from steps.orchestration.run_record import is_change, record_of
from tests.help.orchestration.notify import workflow
from tiphys.runs.history import history_lines
from tiphys.runs.listing import run_rows


def change(phase="Succeeded", template="set-config", step_outputs=None, **options):
    outputs = [{"name": name, "value": value} for name, value in (step_outputs or {}).items()]
    run = workflow("r1", phase, template=template, node={"outputs": {"parameters": outputs}}, **options)
    run["metadata"] |= {"namespace": "db", "annotations": {SUBMITTED_BY: "olga"}}
    return Run(run)


@pytest.mark.parametrize(
    ("options", "expected"),
    [
        ({}, True),
        ({"template": "failover-drill"}, True),
        ({"template": "load-sample-data", "dry_run": "true"}, True),
        ({"dry_run": "True"}, False),
        ({"template": "repair-cluster", "dry_run": ""}, False),
        ({"template": "repair-cluster", "dry_run": "false"}, True),
        ({"template": "backup"}, False),
        ({"cluster": "../other"}, False),
    ],
)
def test_only_changes_are_recorded(options, expected):
    assert is_change(change(**options)) == expected


@pytest.mark.parametrize(
    ("phase", "outputs", "plan"),
    [
        ("Failed", {PLAN: "restart"}, "restart"),
        ("Succeeded", {"plan": "restart"}, "restart"),
        ("Succeeded", {"summary": "restart", REQUESTED: "v1"}, "restart"),
        ("Succeeded", {"summary": "restarted"}, ""),
        ("Failed", {"plan": "refused"}, ""),
    ],
)
def test_plan_comes_from_the_outputs_of_a_step(phase, outputs, plan):
    assert record_of(change(phase, step_outputs=outputs)).plan == plan


@pytest.mark.parametrize(
    "options",
    [
        {"settings": "a=1; authentication_ldap_simple_bind_root_pwd=hunter2", "step_outputs": {PLAN: "set hunter2"}},
        {"mycnf": "[mysqld]\n# keyring-hashicorp-secret-id = hunter2"},
        {"source": "mysql://root:hunter2@old"},
        {"app_url": "https://shop/?k=hunter2", "step_outputs": {PLAN: "request https://shop/?k=hunter2"}},
        {"message": "main: Error (exit code 1): hunter2", "outputs": {"summary": "hunter2"}},
        {"step_outputs": {PLAN: "demo-1: Duplicate entry 'hunter2' for key 'PRIMARY'"}},
    ],
)
def test_record_has_no_secrets_or_row_values(options):
    assert "hunter2" not in repr(record_of(change("Failed", **options)))


def test_harmless_parameters_are_kept():
    given = {"cluster": "demo", "settings": "mysql_native_password=ON; wait_timeout=9", "secret": "shop-secret"}
    assert record_of(change(**given)).parameters == given


def test_table_fits_80_columns_with_whole_names():
    approver = Person(name="system:serviceaccount:orders:release-approver", enforced=True)
    record = record_of(change(template="rotate-credentials", cluster="c" * 28))
    lines = list(history_lines([(replace(record, approver=approver, result="Terminated"), True)]))
    assert max(map(len, lines)) <= 80
    assert f"Submitted by olga (claimed). Approved by {approver.name} (enforced)." in " ".join(map(str.strip, lines))


def test_long_notification_keeps_the_names():
    message = Wording("db", "", "").success(change(outputs={"summary": "x" * 2000}))
    assert "Submitted by olga (claimed)." in message.body()


def test_list_of_runs_has_the_submitter_or_the_trigger():
    runs = [change().workflow, workflow("r2", labels={"tiphys.dev/trigger": "webhook"}), workflow("r3")]
    assert [row["by"] for row in run_rows(runs, 3, waits={})] == ["olga (claimed)", "webhook", ""]
