"""Tests that the errors of recover-table contain no row values."""

import traceback
from types import SimpleNamespace

import pytest

from steps.backups.dump_format.ddl_writer import LabelsNotShown
from steps.backups.loading import tables as load_tables
from steps.backups.loading.missing import MissingObject
from steps.core.errors import StepError
from steps.runbooks.recover_table.plan import EMOJI_ADVICE
from steps.runbooks.recover_table.step import redacted_errors


@pytest.mark.parametrize(
    ("message", "expected"),
    [
        ("Duplicate entry 'a' for secret' for key 't.name'", "Duplicate entry '...' for key 't.name'"),
        ("Truncated incorrect DOUBLE value: 'secret' (1292)", "Truncated incorrect DOUBLE value: '...'"),
        ("Table has no partition for value 4711 (1526)", "Table has no partition for value ..."),
    ],
)
def test_row_value_is_removed_and_an_appended_outcome_is_kept(message, expected):
    with pytest.raises(StepError) as error, redacted_errors():
        raise StepError(message).add_sequels("Nothing was replaced.") from ValueError(message)
    assert str(error.value) == f"{expected} Nothing was replaced."
    assert "secret" not in "".join(traceback.format_exception(error.value))


def test_list_of_rejected_objects_keeps_every_entry_and_omits_accept_missing(monkeypatch):
    lost = [MissingObject("index", f"app.t.{key}", f"Duplicate entry 'secret' for key 't.{key}'") for key in "ab"]
    monkeypatch.setattr(load_tables, "read_missing", lambda *_: lost)
    with pytest.raises(StepError) as error, redacted_errors():
        load_tables.refuse_incomplete(None, SimpleNamespace(id="1"))
    assert str(error.value).endswith("Duplicate entry '...' for key 't.b'). Correct the cause.")
    assert "secret" not in str(error.value)


def test_table_that_cannot_be_dumped_gets_only_the_advice_of_recover_table():
    problem = LabelsNotShown("app.t", "mood").problem
    with pytest.raises(StepError) as error, redacted_errors():
        raise LabelsNotShown("app.t", "mood")
    assert str(error.value) == f"{problem}. {EMOJI_ADVICE}."
