"""Tests that the steps of a verification refuse a record that was replaced in the bucket."""

from dataclasses import replace
from types import SimpleNamespace

import pytest
from click.testing import CliRunner

from steps.backups.scratch import records
from steps.core.digests import digest_of, digest_variable
from steps.core.errors import Refused
from steps.runbooks.verify_backup.data import verify_data
from steps.runbooks.verify_backup.report import RECORDS, read_result
from tests.help.runbooks.verify_results import ORDER

WRITTEN = records.dump_record(ORDER)
REPLACED = records.dump_record(replace(ORDER, scratch="production"))


@pytest.fixture(autouse=True)
def only_the_order_was_written(monkeypatch):
    for file in RECORDS:
        monkeypatch.setenv(digest_variable(file), digest_of(WRITTEN) if file == records.ORDER else "false")


def test_step_refuses_a_replaced_order(tmp_path):
    (tmp_path / records.ORDER).write_bytes(REPLACED)
    environment = {"STEP_INPUTS": str(tmp_path), "STEP_OUTPUTS": str(tmp_path)}
    done = CliRunner().invoke(verify_data, [], env=environment)
    assert done.exit_code == Refused.exit_code and "order.json in the bucket is not the file" in done.stderr


def test_report_ignores_added_records_and_refuses_replaced_ones():
    stored = {f"run/{file}": b"added" for file in RECORDS} | {"run/order.json": WRITTEN}
    bucket = SimpleNamespace(get=stored.get)
    assert read_result(bucket, "run", stopped=True).order.scratch == ORDER.scratch
    stored["run/order.json"] = REPLACED
    with pytest.raises(Refused, match="not the file"):
        read_result(bucket, "run", stopped=True)
