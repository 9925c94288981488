"""A long SET statement is not turned into tokens, which would take 170 times its size in memory."""

import pytest

from steps.sql_import.reading import splitting
from steps.sql_import.reading.model import BadFile

COUNT = b"@n = (SELECT COUNT(*) FROM names WHERE id IN (" + b"1234567," * 140_000 + b"0))"


def test_long_set_is_split_without_being_parsed(monkeypatch):
    monkeypatch.delattr(splitting, "Text")
    assert [each.sql for each in splitting.split([b"SET %b;\nDO 1;\n" % COUNT])] == [b"SET " + COUNT, b"DO 1"]


@pytest.mark.parametrize("setting", [b"sql_mode = 'NO_BACKSLASH_ESCAPES'", b"NAMES sjis"])
def test_long_set_that_changes_the_quoting_is_refused(setting):
    with pytest.raises(BadFile, match="a statement of its own"):
        list(splitting.split([b"SET %b, %b;\n" % (setting, COUNT)]))
