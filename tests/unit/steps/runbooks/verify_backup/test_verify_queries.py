"""Tests of user-defined queries: parsing their list, and comparing results with expectations."""

from datetime import UTC, date, datetime
from decimal import Decimal
from typing import Any

import pytest

from steps.backups.scratch.records import UserQuery
from steps.core.errors import BadParameters
from steps.orchestration.verification.expectations import format_answer, format_expectation, mismatch, parse_duration
from steps.orchestration.verification.queries import parse_queries

SNAPSHOT_TIME = datetime(2026, 11, 21, 3, 0, tzinfo=UTC)


@pytest.mark.parametrize(("text", "seconds"), [("90s", 90), ("15m", 900), ("1h30m", 5400), ("2d", 172800)])
def test_valid_duration_is_parsed(text: str, seconds: float) -> None:
    assert parse_duration(text) == seconds


@pytest.mark.parametrize("text", ["", "5", "d", "1w", "1.5h", "-1h", "1h x"])
def test_invalid_duration_is_rejected(text: str) -> None:
    with pytest.raises(BadParameters, match="not a duration"):
        parse_duration(text)


GOOD: list[tuple[Any, list[tuple[Any, ...]]]] = [
    (42, [(42,)]),
    (42, [(Decimal("42.00"),)]),
    ("42.5", [(Decimal("42.50"),)]),
    (0.1, [(0.1,)]),
    (0.3, [(Decimal("0.3"),)]),
    (True, [(1,)]),
    (None, [(None,)]),
    ("Zoë", [("Zoë",)]),
    ("Zoë", [("Zoë".encode(),)]),
    ("0xFF00", [(b"\xff\x00",)]),
    (date(2026, 11, 20), [(date(2026, 11, 20),)]),
    ("2026-11-20 12:00:00", [(datetime(2026, 11, 20, 12),)]),
    ([], []),
    ([[1, "a"], [2, None]], [(1, "a"), (2, None)]),
    ([1, 2], [(1,), (2,)]),
    (">= 100", [(100,)]),
    ("> 1_000", [(Decimal("1000.5"),)]),
    ("!= 0", [(1,)]),
    ("<= 5", [("5",)]),
    ("< 2026-11-21", [(date(2026, 11, 20),)]),
    ("newer than 1d", [(datetime(2026, 11, 20, 3, 0, 1),)]),
    ("older than 1d", [(datetime(2026, 11, 20, 2, 59, 59),)]),
    ("newer than 1h", [("2026-11-21 02:30:00",)]),
    ("any rows", [(1,), (2,)]),
    ("not a comparison", [("not a comparison",)]),
]


@pytest.mark.parametrize(("expect", "rows"), GOOD)
def test_expected_result_has_no_mismatch(expect: Any, rows: list[tuple[Any, ...]]) -> None:
    assert mismatch(expect, rows, SNAPSHOT_TIME, written=None) == ""


BAD: list[tuple[Any, list[tuple[Any, ...]], str]] = [
    (42, [(41,)], "the value is 41"),
    (42, [("forty-two",)], "the value is forty-two"),
    (0, [(None,)], "the value is NULL"),
    (None, [(0,)], "the value is 0"),
    (True, [(2,)], "the value is 2"),
    ("a", [("A",)], "the value is A"),
    (42, [], "the result has 0 rows, but one value was expected"),
    (42, [(42, 1)], "the result has a row of 2 values, but one value was expected"),
    ([], [(1,)], "the result has 1 rows, but 0 were expected"),
    ([1, 2], [(1,)], "the result has 1 rows, but 2 were expected"),
    ([[1, "a"]], [(1, "b")], "row 1, column 2 is b, but a was expected"),
    ([[1]], [(1, 2)], "row 1 has 2 values, but 1 were expected"),
    (">= 100", [(99,)], "the value is 99"),
    (">= 100", [(None,)], "the value is NULL, which is not >= 100"),
    (">= 100", [("many",)], "the value many cannot be compared with 100"),
    ("< 2026-11-21", [(5,)], "the value 5 cannot be compared"),
    ("newer than 1d", [(datetime(2026, 11, 20, 3, 0),)], "the value is 2026-11-20 03:00:00, which is 86400 s before"),
    ("older than 1d", [(datetime(2026, 11, 20, 3, 0, 1),)], "which is 86399 s before the backup's snapshot"),
    ("newer than 1d", [("yesterday",)], "the value yesterday is not a date or timestamp"),
    ("newer than 1d", [(None,)], "the value NULL is not a date or timestamp"),
    ("any rows", [], "the result has no rows"),
]


@pytest.mark.parametrize(("expect", "rows", "message"), BAD)
def test_unexpected_result_is_explained(expect: Any, rows: list[tuple[Any, ...]], message: str) -> None:
    assert mismatch(expect, rows, SNAPSHOT_TIME, written=None).startswith(message) or message in mismatch(
        expect, rows, SNAPSHOT_TIME, written=None
    )


def test_long_results_are_abbreviated() -> None:
    assert format_answer([(n, "x") for n in range(5)]) == "(0, x), (1, x), (2, x) and 2 more rows"
    assert format_answer([("y" * 300,)]).endswith("… (300 characters)")
    assert (format_answer([]), format_expectation([]), format_expectation([[1, None]])) == (
        "no rows",
        "no rows",
        "(1, NULL)",
    )


GOOD_LIST = """
- name: orders
  sql: SELECT COUNT(*) FROM shop.orders;
  expect: ">= 100"
- {name: nothing lost, sql: SELECT 1 FROM shop.lost, expect: []}
"""


def test_queries_are_read_from_every_key() -> None:
    found = parse_queries({"b.yaml": "- {name: two, sql: SELECT 2, expect: 2}", "a.yaml": GOOD_LIST}, "ConfigMap c")
    assert [each.name for each in found] == ["orders", "nothing lost", "two"]
    assert found[0] == UserQuery("orders", "SELECT COUNT(*) FROM shop.orders", ">= 100")
    assert found[1].expect == []


@pytest.mark.parametrize(
    ("text", "message"),
    [
        ("sql: SELECT 1\nexpect: 1\nexpect: 2", "line 3 repeats the key 'expect'"),
        ("a: [", r"ConfigMap c, key q is not valid YAML.*line 1"),
        ("name: x", r"key q has the type dict; expected a list of entries"),
        ("- SELECT 1", r"key q, entry 1 is 'SELECT 1'; expected a map with name, sql and expect"),
        ("- {name: x, sql: SELECT 1}", r"entry 1 lacks expect \(to expect no rows, write expect: \[\]\)"),
        ("- {name: x, sql: SELECT 1, expects: 1}", r"has the unknown field expects. Valid fields: expect, name, sql"),
        ("- {name: x, sql: 5, expect: 1}", r"entry 1: sql is 5; expected a non-empty string"),
        ("- {name: x, sql: SELECT 1, expect: {a: 1}}", r"entry 1 \(x\): expect is a map"),
        ("- {name: x, sql: SELECT 1, expect: [[1], [1, 2]]}", r"rows of different lengths"),
        ("- {name: x, sql: SELECT 1, expect: newer than soon}", r"'soon' is not a duration"),
        ("- {name: x, sql: SELECT 1, expect: '> ten'}", r"compares with 'ten', which is neither a number nor a time"),
        ("- {name: x, sql: S, expect: 1}\n- {name: x, sql: S, expect: 1}", r"more than one query named x"),
    ],
)
def test_invalid_query_list_is_rejected_with_its_location(text: str, message: str) -> None:
    with pytest.raises(BadParameters, match=message):
        parse_queries({"q": text}, "ConfigMap c")
