"""Tests of the outputs of undo-transaction."""

import json

import click
import pytest

from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.runbooks.undo_transaction.step import GTIDS, UndoOptions, _conclude, _next_steps
from steps.undo.result import Result, Verdict

GROUP = "3e11fa47-71ca-11e1-9e33-c80aa9429562"


@pytest.fixture(autouse=True)
def outputs_folder(monkeypatch, tmp_path):
    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))


def conclude(batches):
    """Return the GTID set and the outputs of a simulated undo, with a client transaction between its batches."""
    gtids = GtidSet.of(Gtid(GROUP, 10**9 + 2 * number) for number in range(batches))
    result = Result("demo", GtidSet.parse(f"{GROUP}:1"), Verdict.UNDONE, undone=batches, undo_gtids=gtids)
    return str(gtids), _conclude(result, "tiphys", [])


def test_short_gtid_set_is_output_unchanged():
    gtids, outputs = conclude(800)
    assert outputs.undo_gtids == gtids == GTIDS.convert(gtids, None, None)


def test_long_gtid_set_is_only_in_the_reports():
    gtids, outputs = conclude(100_000)
    assert len(outputs.undo_gtids) < 200 and "report.json" in outputs.undo_gtids
    assert json.loads(outputs.json.read_text())["undo_gtids"] == gtids and gtids in outputs.html.read_text()
    with pytest.raises(click.BadParameter):
        GTIDS.convert(outputs.undo_gtids, None, None)


def test_run_without_s3_leaves_no_artifacts_for_argo_to_upload(monkeypatch, tmp_path):
    monkeypatch.setenv("TIPHYS_ARTIFACT_FOLDER", "runs/undo")
    monkeypatch.delenv("S3_BUCKET", raising=False)
    outputs = conclude(1)[1]
    assert not outputs.report and "S3 is not configured" in outputs.summary and not list(tmp_path.iterdir())


@pytest.mark.parametrize("lifted_by", [{"accept": "missing-cascades"}, {"batch_rows": 6000}])
def test_advice_keeps_the_options_but_not_a_long_gtid_set(lifted_by):
    def advised(gtid):
        options = UndoOptions(namespace="n", cluster="demo", workflow="w", gtid=gtid, rows_per_second=0)
        return next(_next_steps(Result("demo", GtidSet(), Verdict.REFUSED, lifted_by=lifted_by), options))

    expected = {"cluster": "demo", "gtid": f"{GROUP}:1", "rows-per-second": "0", "dry-run": "false"}
    expected |= {name.replace("_", "-"): str(value) for name, value in lifted_by.items()}
    assert advised(f"{GROUP}:1").parameters == expected
    assert "-p gtid=GTIDS " in advised(conclude(2000)[0]).manual
