"""Tests of the `source` commands in a file for `tiphys import`."""

import gzip

import pytest

from tiphys.errors import ToolError
from tiphys.runs.sql_file import sql_text


def text_of(path):
    return b"".join(sql_text(path, lambda _size: None))


def test_only_commands_are_replaced(tmp_path):
    kept = b"CREATE TABLE t (\nsource TEXT\n);\nINSERT INTO t VALUES ('\nsource rows.gz\n');\n"
    (tmp_path / "main.sql").write_bytes(kept + b"source rows.gz ;\r\n\\. rows.gz")
    (tmp_path / "rows.gz").write_bytes(gzip.compress(b"DO 1;"))
    assert text_of(tmp_path / "main.sql") == kept + b"DO 1;\nDO 1;\n"


@pytest.mark.parametrize(
    ("name", "message"),
    [("../other.sql", "not a file in"), ("link", "not a file in"), ("absent", "not a file in"), ("main.sql", "itself")],
)
def test_other_folders_and_cycles_are_refused(tmp_path, name, message):
    (folder := tmp_path / "dump").mkdir()
    (tmp_path / "other.sql").write_text("DO 1;")
    (folder / "link").symlink_to(tmp_path / "other.sql")
    (folder / "main.sql").write_text(f"DO 1;\nsource {name}\n")
    with pytest.raises(ToolError, match=f"line 2: .*{message}"):
        text_of(folder / "main.sql")
