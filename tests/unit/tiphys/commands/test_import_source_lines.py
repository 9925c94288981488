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


def chain(folder, levels, commands):
    """Write files that each include the next one several times, and return the outermost."""
    (folder / "0.sql").write_text("DO 1;")
    for level in range(1, levels + 1):
        (folder / f"{level}.sql").write_text(f"source {level - 1}.sql\n" * commands)
    return folder / f"{levels}.sql"


def test_includes_within_the_limits_are_expanded(tmp_path):
    assert text_of(chain(tmp_path, 16, 1)).count(b"DO 1;") == 1
    assert text_of(chain(tmp_path, 3, 3)).count(b"DO 1;") == 27


@pytest.mark.parametrize(
    ("levels", "commands", "message"), [(17, 1, "more than 16 deep"), (10, 10, "more than 50,000 source commands")]
)
def test_too_many_includes_are_refused_before_any_text_is_sent(tmp_path, levels, commands, message):
    with pytest.raises(ToolError, match=message):
        next(sql_text(chain(tmp_path, levels, commands), lambda _size: None))


def test_depth_counts_through_files_that_were_already_searched(tmp_path):
    (tmp_path / "f0.sql").write_text("DO 1;\n")
    for number in range(1, 20):
        (tmp_path / f"f{number}.sql").write_text(f"source f{number - 1}.sql\n")
    main = tmp_path / "main.sql"
    main.write_text("".join(f"source f{number}.sql\n" for number in range(16)))
    assert text_of(main).count(b"DO 1;") == 16
    main.write_text("".join(f"source f{number}.sql\n" for number in range(17)))
    with pytest.raises(ToolError, match="more than 16 deep"):
        text_of(main)
