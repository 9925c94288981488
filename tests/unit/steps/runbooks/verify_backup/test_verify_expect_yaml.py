"""Tests of how `expect` values are parsed from a ConfigMap, stored, and compared with query results."""

from datetime import UTC, date, datetime, timedelta
from decimal import Decimal
from typing import Any

import pytest

from steps.backups.scratch.records import UserQuery, dump_record, parse_record
from steps.core.errors import BadParameters
from steps.orchestration.verification.expectations import mismatch
from steps.orchestration.verification.queries import parse_queries

SNAPSHOT = datetime(2026, 11, 21, 3, 0, tzinfo=UTC)


def parse(expect: str) -> UserQuery:
    (parsed,) = parse_queries({"q": f"- name: x\n  sql: SELECT 1\n  expect: {expect}\n"}, "ConfigMap c")
    return parse_record(UserQuery, dump_record(parsed), "order.json")


def compare(expect: str, *rows: tuple[Any, ...]) -> str:
    parsed = parse(expect)
    return mismatch(parsed.expect, rows, SNAPSHOT, parsed.written)


@pytest.mark.parametrize(
    "text",
    ["NO", "ON", "yes", "true", "01234", "1.10", "+49", "1_000", "0x1F", "0x_", "12:30", ".inf", "="]
    + ["0000-00-00", "2026-11-20T12:00:00Z", "older than 1 day", "older than the hills"],
)
def test_unquoted_value_matches_the_same_text_and_no_other(text: str) -> None:
    assert compare(text, (text,)) == ""
    assert compare(f"[[7, {text} ]]", (7, text.encode())) == ""
    assert "other" in compare(text, ("other",))


@pytest.mark.parametrize(
    ("expect", "value"),
    [
        ("true", 1),
        ("OFF", 0),
        ("null", None),
        ("~", None),
        ('""', ""),
        ("0x1F", 31),
        ("1_000", 1000),
        ("1.10", Decimal("1.1")),
        ("1.50", "1.5"),
        ("12:30:00", 45000),
        ("2026-11-20", date(2026, 11, 20)),
        ("'9:05:00'", timedelta(hours=9, minutes=5)),
        (">2\n    text", "text\n"),
    ],
)
def test_value_still_matches_by_its_yaml_type(expect: str, value: Any) -> None:
    assert compare(expect, (value,)) == ""


@pytest.mark.parametrize(("expect", "value"), [("null", "null"), ("'true'", 1), ("NO", "no"), ("NO", None)])
def test_similar_value_does_not_match(expect: str, value: Any) -> None:
    assert compare(expect, (value,))


def test_number_with_leading_zeros_matches_its_decimal_value() -> None:
    assert compare("01234", (1234,)) == ""


def test_row_mismatch_shows_the_value_as_written() -> None:
    assert "NO" in compare("[[1, NO]]", (1, "SE"))


@pytest.mark.parametrize(
    ("expect", "seconds"),
    [("12:30:00", 45000), ("09:05:00", 32700), ("12:30", 45000), ("100:00:00", 360000), ("-00:00:01.5", -1.5)],
)
def test_time_value_matches_only_the_same_time(expect: str, seconds: float) -> None:
    assert compare(expect, (timedelta(seconds=seconds),)) == ""
    assert compare(expect, (timedelta(seconds=seconds + 1),))


def test_time_value_can_be_compared() -> None:
    assert compare("< 30:00:00", (timedelta(hours=29),)) == ""
    assert "31:00:00" in compare("< 30:00:00", (timedelta(hours=31),))


@pytest.mark.parametrize(
    ("age", "hours"),
    [("1 day", 24), ("1D", 24), ("2 Weeks", 336), ("1 hour 30 min", 1.5), ("1.5h", 1.5), ("an hour", 1)]
    + [("1 day and 2 hours ago", 26), ("1 month", 720)],
)
def test_age_in_words_sets_the_limit(age: str, hours: float) -> None:
    limit = SNAPSHOT - timedelta(hours=hours)
    assert compare(f"Newer than {age}", (limit + timedelta(seconds=1),)) == ""
    assert compare(f"Newer than {age}", (limit - timedelta(seconds=1),))


def test_unknown_unit_of_age_is_named_if_the_result_is_a_time() -> None:
    assert "'1 fortnight' is not a duration" in compare("newer than 1 fortnight", (SNAPSHOT,))


def test_capital_m_is_rejected_because_it_could_mean_months() -> None:
    with pytest.raises(BadParameters, match="'1M' is not a duration"):
        parse("newer than 1M")


@pytest.mark.parametrize("expect", ["", "#fff"])
def test_missing_value_is_rejected(expect: str) -> None:
    with pytest.raises(BadParameters, match="key q, line 3: the value of expect is missing"):
        parse(expect)


@pytest.mark.parametrize("expect", [">= 100", "> 100", ">5", ">0", "!= 0", "!=0", "@home", "*", "a: b"])
def test_value_that_needs_quotes_is_rejected_with_that_advice(expect: str) -> None:
    with pytest.raises(BadParameters, match=r"line 3.*Put the value of expect in quotes"):
        parse(expect)
