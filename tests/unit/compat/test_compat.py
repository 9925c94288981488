"""Tests that calls written for release 777ac35 still have the same effect."""

from dataclasses import replace
from pkgutil import resolve_name as old
from types import SimpleNamespace

import pytest

from steps.backups.loading import objects
from steps.compat import defaults
from steps.core.errors import StepError
from tests.help import PROJECT

pytestmark = pytest.mark.filterwarnings("ignore::DeprecationWarning")
RELEASE = (PROJECT / "tests/data/api/0.1.0-777ac35.txt").read_text()


@pytest.mark.parametrize(
    ("name", "adapter"),
    [
        ("backup", defaults.backup),
        ("restore", defaults.restore),
        ("drill_report", defaults.drill_report),
        ("drain_preflight", defaults.drain_preflight),
        ("drain_measure", defaults.drain_measure),
    ],
)
def test_each_positional_argument_of_a_step_reaches_the_parameter_of_its_name(name, adapter):
    signatures = [entry for entry in RELEASE.split() if entry.startswith(f"{name}(")]
    names = max(signatures, key=len).removeprefix(f"{name}(").removesuffix(")").split(",")
    received = adapter(dict, *names)
    assert {key: received[key] for key in names} == {key: key for key in names}


def test_outputs_take_their_old_fields_by_position():
    outputs = old("steps.backup.verify_report:Verified")("PASS", 12.5, "reports/a.html", "html", "json", "xml")
    assert (outputs.rto_seconds, outputs.rpo_seconds, outputs.report) == (12.5, None, "reports/a.html")


def test_a_converted_call_warns_and_a_current_call_does_not(recwarn):
    from steps.runbooks.backup.step import BackupOutputs

    assert BackupOutputs("name", 1, 2, 3.0, "shop.broken").omitted == "shop.broken"
    assert not recwarn
    assert BackupOutputs("name", 1, 2, 3.0).omitted == ""
    assert "BackupOutputs has a new signature" in str(recwarn.pop(DeprecationWarning).message)


def test_a_call_that_no_release_accepted_raises_the_current_error():
    with pytest.raises(TypeError, match="omitted"):
        old("steps.backup.step:BackupOutputs")("name")


def test_a_schema_plan_takes_its_sql_as_a_string():
    plan = old("steps.backup.load_plan:SchemaPlan")("shop", "CREATE SCHEMA shop;", (), ())
    assert plan.ddl == "CREATE SCHEMA shop;"
    assert replace(plan, ddl="USE shop;").files == {"shop.sql": "USE shop;"}


def test_the_old_restore_functions_raise_an_error_for_a_rejected_object(monkeypatch):
    def reject(connection, what, statements, missing, **options):
        missing.add("account", "'app'@'%'", "error 1396")

    monkeypatch.setattr(objects, "run_statements", reject)
    with pytest.raises(StepError, match="account 'app'@'%': error 1396"):
        old("steps.backup.load_objects:make_accounts")(None, SimpleNamespace(users=""), ["'app'@'%'"])


def test_the_operator_context_takes_and_returns_pre_stop_seconds():
    parts = old("tiphys.local.operator.cluster:Parts")
    for shared in (parts(None, None, None, None, 17), parts(None, None, None, None, pre_stop_seconds=17)):
        assert shared.pace.pre_stop_seconds == shared.pre_stop_seconds == 17
    cluster = old("tiphys.local.operator.cluster:Cluster")(shared, "team", "demo")
    assert (cluster.key, cluster.parts) == (("team", "demo"), shared)


@pytest.mark.parametrize(("online", "busy", "allowed"), [(1, True, False), (1, False, True), (2, True, True)])
def test_a_rejoin_waits_for_other_work_if_no_majority_is_online(online, busy, allowed):
    join = SimpleNamespace(member=SimpleNamespace(uid="a", view=None), rejoin=True)
    diagnosis = SimpleNamespace(group=SimpleNamespace(peers=[SimpleNamespace(state="ONLINE")] * online))
    assert old("tiphys.local.operator.rejoin:Rejoins")().may_begin(join, diagnosis, 3, busy) is allowed


def test_the_journal_prints_the_error_of_a_failed_step(capsys):
    node = {"id": "a", "displayName": "dump", "type": "Pod", "phase": "Failed", "startedAt": "2026-01-01T00:00:00Z"}
    root = {**node, "id": "run", "displayName": "run", "type": "Steps", "children": ["a"]}
    workflow = {"metadata": {"name": "run"}, "status": {"phase": "Failed", "nodes": {"run": root, "a": node}}}
    old("tiphys.runs.following:Journal")().show(workflow, {}, {"a": "The bucket is full."})
    assert "The bucket is full." in capsys.readouterr().err


def test_removed_helpers_return_what_they_did():
    assert old("steps.backup.layout:index_of")(258) == b"\0\0\0\0\0\0\1\2"
    sizes = [old("steps.backup.objects:part_size")(8, number) for number in (0, 899, 900, 99_999)]
    assert sizes == [8, 8, 16, 5 * 1024**3]


def test_released_functions_accept_a_cluster_as_a_plain_dict():
    plain = {"metadata": {"name": "shop", "labels": {"tiphys.dev/drills": "allowed"}}, "spec": {"instances": 3}}
    with pytest.warns(DeprecationWarning):
        drills_of, source_spec = old("steps.mysql.innodbcluster:drills_of"), old("steps.mysql.source_spec:SourceSpec")
    assert drills_of(plain) == drills_of(cluster=plain) == "allowed"
    assert source_spec.of(plain).spec["instances"] == 3
