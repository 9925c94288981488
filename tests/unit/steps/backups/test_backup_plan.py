"""Tests of backup planning: chunk ranges, column expressions, name patterns, source choice, memory, S3 errors."""

import json
import sqlite3
import time

import pytest
from botocore.exceptions import ClientError, EndpointConnectionError, NoCredentialsError

from steps.backups.documents import InvalidDump
from steps.backups.dump_format.columns import Column, primary_key_of
from steps.backups.dump_format.ddl_writer import account_literal, sql_account
from steps.backups.dump_format.key_ranges import KeyRange
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.memory import (
    FIXED_MIB,
    MAX_PART_BYTES,
    MIB,
    MIN_PART_BYTES,
    PART_COPIES,
    READER_MIB,
    plan_memory,
)
from steps.backups.dumping.source_member import choose_source
from steps.backups.dumping.split_table import IntegerRange, plan_ranges, split
from steps.clients.s3.retry import ObjectNotFound, translate_errors
from steps.cluster.state.topology import Member, Topology
from steps.core.errors import BadParameters, StepError, Temporary
from steps.core.log import SLOWEST, Progress
from steps.core.rate_limit import RateLimiter
from steps.runbooks.backup.step import backup


def gapless(whole: IntegerRange, pieces: list[IntegerRange]) -> bool:
    """Return whether `pieces` cover the range `whole` without gaps or overlaps."""
    edges = [whole.low - 1, *(piece.high for piece in pieces)]
    return (
        all(piece.low == before + 1 for piece, before in zip(pieces, edges, strict=False)) and edges[-1] == whole.high
    )


@pytest.mark.parametrize(
    "whole", [IntegerRange(1, 3000, 3000), IntegerRange(-(2**63), 2**64 - 1, 10**9), IntegerRange(5, 5, 10**6)]
)
@pytest.mark.parametrize("parts", [0, 1, 2, 7, 100])
def test_split_covers_the_range_in_equal_parts(whole: IntegerRange, parts: int) -> None:
    pieces = split(whole, parts)
    assert gapless(whole, pieces) and 1 <= len(pieces) <= max(1, parts)
    assert max(piece.span for piece in pieces) - min(piece.span for piece in pieces) <= 1


def test_evenly_spread_keys_give_equal_chunks() -> None:
    planned = plan_ranges(IntegerRange(1, 3000, 3000), 529, 512_000, lambda keys: keys.span)
    assert [(keys.low, keys.high) for keys in planned] == [(1, 1000), (1001, 2000), (2001, 3000)]


def test_a_table_without_statistics_is_one_chunk() -> None:
    assert plan_ranges(IntegerRange(1, 10**12, 0), 0, 64_000_000, lambda keys: 1 / 0) == [IntegerRange(1, 10**12, 0)]


def test_dense_ranges_are_split_and_empty_ranges_are_merged() -> None:
    """All but one of a million rows have keys below 1,001,000. The last row has the largest possible key."""
    whole = IntegerRange(1000, 2**63 - 1, 1_000_000)

    def rows(keys: IntegerRange) -> int:
        return max(0, min(keys.high, 1_001_000) - max(keys.low, 1000)) + int(keys.high == whole.high)

    planned = plan_ranges(whole, 1000, 64_000_000, rows)
    assert gapless(whole, planned)
    assert max(rows(keys) for keys in planned) <= 2 * 64_000
    assert len(planned) < 60


def test_columns_are_cast_only_if_their_text_form_is_lossy() -> None:
    assert Column("a", "INT", False, False).select_sql == "`a`"
    assert "AS DOUBLE" in Column("a", "float", True, False).select_sql
    with pytest.raises(ValueError, match="type hologram"):
        Column("a", "hologram", False, False).encoding  # noqa: B018


COMPOSITE = (
    Column("a", "varchar", False, False, "latin1"),
    Column("b", "int", False, False),
    Column("c", "datetime", False, False),
)


def test_adjacent_key_ranges_have_no_gap_or_overlap() -> None:
    """Each row must be in exactly one of three adjacent ranges, in Python's tuple order."""
    edges = [("4142", 5, "2020-01-01 00:00:00"), ("42", 7, "1999-12-31 23:59:59")]
    ranges = [KeyRange((), edges[0], False), KeyRange(edges[0], edges[1], False), KeyRange(edges[1])]
    rows = [
        (a, b, c)
        for a in ("A", "AB", "B", "")
        for b in (4, 5, 6, 7, 8)
        for c in ("1999-12-31 23:59:59", "2020-01-01 00:00:00", "2020-01-01 00:00:01")
    ]
    database = sqlite3.connect(":memory:")
    database.execute("CREATE TABLE t (a TEXT, b INT, c TEXT)")
    database.executemany("INSERT INTO t VALUES (?, ?, ?)", rows)
    found: list[tuple[str, int, str]] = []
    for keys in ranges:
        condition = keys.condition(COMPOSITE).replace("_latin1 X'4142'", "'AB'").replace("_latin1 X'42'", "'B'")
        found += database.execute(f"SELECT a, b, c FROM t WHERE {condition} ORDER BY a, b, c").fetchall()
    database.close()
    assert found == sorted(rows)


def test_key_range_round_trips_and_rejects_invalid_values() -> None:
    for keys in (
        KeyRange(),
        KeyRange((1,), (2,), partition="p"),
        KeyRange(("00", 1), ("FF", -1), False),
        KeyRange(offset=7),
    ):
        assert KeyRange.parse(keys.to_json()) == keys
    for value in ("x", "4", "' OR 1", "41' OR '", 5):
        with pytest.raises(InvalidDump, match="not a valid value for column a"):
            KeyRange((value,)).condition(COMPOSITE)
    for value in ("x", "5 OR 1", "5"):
        with pytest.raises(InvalidDump):
            KeyRange(("41", value)).condition(COMPOSITE)
    with pytest.raises(InvalidDump):
        KeyRange(("41", 1, "2020' OR '1")).condition(COMPOSITE)


def test_prefix_or_mixed_direction_key_is_not_used_for_ordering() -> None:
    a, b = COMPOSITE[:2]
    assert primary_key_of([("b", None, "A"), ("a", None, "A")], COMPOSITE) == (b, a)
    assert primary_key_of([("b", None, "D")], COMPOSITE) == (b,)
    assert (
        primary_key_of([("a", 10, "A")], COMPOSITE)
        == primary_key_of([("a", None, "A"), ("b", None, "D")], COMPOSITE)
        == ()
    )
    assert primary_key_of([], COMPOSITE) == ()


def test_rate_limit_is_shared_by_all_callers() -> None:
    limiter = RateLimiter(1000, burst=0.5)
    assert limiter.reserve(500, 100.0) == pytest.approx(0)
    assert [limiter.reserve(500, 100.0), limiter.reserve(500, 100.0)] == pytest.approx([0.5, 1.0])
    assert limiter.reserve(1000, 200.0) == pytest.approx(0.5), "idle time earns no more than the burst"


def test_patterns_choose_schemas_and_tables() -> None:
    everything = Selection()
    assert everything.schema("a") and everything.table("a", "b")
    some = Selection(("shop", "logs.2026_*"), ("shop.tmp*",))
    assert some.table("shop", "orders") and not some.table("shop", "tmp_1")
    assert some.table("logs", "2026_01") and not some.table("logs", "2025_12")
    assert some.schema("logs") and not some.schema("other")
    assert everything.user("shopper") and not everything.user("mysql.sys") and not everything.user("mysqlbackup")


def test_account_names_with_special_characters_are_quoted() -> None:
    assert account_literal(("o'b\\", "%")) == "'o\\'b\\\\'@'%'"
    assert sql_account(("a`b", "10.%")) == "`a``b`@`10.%`"


def member(name: str, state: str = "ONLINE", address: str = "127.0.0.1") -> Member:
    return Member(f"id-{name}", name, 3306, state, "", "9.7.4", name, address)


def test_default_source_is_the_secondary_with_the_shortest_queue() -> None:
    primary, first, second = member("demo-0"), member("demo-1"), member("demo-2")
    whole = Topology("demo", 3, (primary, first, second), primary, True)
    assert choose_source(whole, {"id-demo-0": 0, "id-demo-1": 9, "id-demo-2": 3}) is second
    assert choose_source(whole, {"id-demo-1": 9}) is first, "a member with an unknown queue is chosen last"
    late = Topology("demo", 3, (primary, member("demo-1", "RECOVERING"), member("demo-2", address="")), primary, True)
    assert choose_source(late, {}) is primary
    assert choose_source(Topology("demo", 1, (primary,), primary, True), {}) is primary


def test_server_parameter_selects_the_source() -> None:
    primary, first, second = member("demo-0"), member("demo-1"), member("demo-2", "RECOVERING")
    whole = Topology("demo", 3, (primary, first, second), primary, True)
    assert choose_source(whole, {}, "primary") is choose_source(whole, {}, "demo-0") is primary
    assert choose_source(whole, {}, "secondary") is choose_source(whole, {}, "demo-1") is first
    with pytest.raises(Temporary, match="demo-2 is RECOVERING"):
        choose_source(whole, {}, "demo-2")
    with pytest.raises(BadParameters, match="'demo-3'. Its members are: demo-0, demo-1, demo-2"):
        choose_source(whole, {}, "demo-3")
    with pytest.raises(Temporary, match="no ONLINE secondary"):
        choose_source(Topology("demo", 1, (primary,), primary, True), {}, "secondary")


@pytest.mark.parametrize("option", [{"server": "demo-0"}, {"rate_limit": 5.0}])
def test_method_operator_rejects_unsupported_options(option: dict[str, object]) -> None:
    given = {
        "include": None,
        "exclude": None,
        "parallel": 4,
        "server": None,
        "rate_limit": 0.0,
        "lock_timeout": 60,
        "memory": 256,
    }
    with pytest.raises(BadParameters, match="method=operator"):
        backup.call(namespace="tiphys", cluster="demo", method="operator", **given | option)


def test_readers_and_part_size_fit_the_memory_limit() -> None:
    assert plan_memory(256, 4).readers == 4
    assert plan_memory(256, 1).part_bytes == MAX_PART_BYTES
    for memory in (144, 200, 256, 500, 4000):
        for wanted in (1, 4, 32):
            plan = plan_memory(memory, wanted)
            assert 1 <= plan.readers <= wanted and MIN_PART_BYTES <= plan.part_bytes <= MAX_PART_BYTES
            assert FIXED_MIB + plan.readers * (READER_MIB + PART_COPIES * plan.part_bytes / MIB) <= memory
    with pytest.raises(BadParameters, match="memory=120"):
        plan_memory(120, 4)


def client_error(code: str, status: int) -> ClientError:
    return ClientError({"Error": {"Code": code}, "ResponseMetadata": {"HTTPStatusCode": status}}, "PutObject")


@pytest.mark.parametrize(
    ("error", "kind", "hint"),
    [
        (client_error("SlowDown", 503), Temporary, "cannot write x"),
        (client_error("Odd", 500), Temporary, "cannot write x"),
        (EndpointConnectionError(endpoint_url="http://127.0.0.1:1"), Temporary, "127.0.0.1:1"),
        (TimeoutError("too slow"), Temporary, "too slow"),
        (client_error("NoSuchKey", 404), ObjectNotFound, "cannot write x"),
        (client_error("NoSuchBucket", 404), StepError, "Create the bucket"),
        (client_error("SignatureDoesNotMatch", 403), StepError, "secretKey"),
        (NoCredentialsError(), StepError, "Secret tiphys-s3"),
    ],
)
def test_s3_errors_are_classified_as_temporary_or_permanent(error: Exception, kind: type[StepError], hint: str) -> None:
    with pytest.raises(StepError, match=hint) as caught, translate_errors("write x", "tiphys"):
        raise error
    assert type(caught.value) is kind


def test_progress_slows_down_over_time_and_ends_at_100_percent(
    capsys: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(time, "monotonic", lambda: 1000.0)
    bar = Progress("rows", 100, "rows", interval=2)
    assert [bar.pause(elapsed) for elapsed in (0, 30, 100, 100_000)] == [2, 2, 5, SLOWEST]
    bar.interval = 0
    bar.advance(50)
    bar.advance(100)
    bar.finish()
    lines = [json.loads(line) for line in capsys.readouterr().err.splitlines()]
    assert [line["percent"] for line in lines] == [50.0, 99.9, 100.0], "the total was an estimate"
    assert lines[-1]["done"] == lines[-1]["total"] == 150 and lines[-1]["eta_seconds"] == 0
