"""Tests of generated sample data: row counts, referential integrity, plausible values and reproducibility."""

import ast
import functools
from collections import Counter, defaultdict
from datetime import date
from typing import Any

import pytest

from steps.core.errors import Refused
from steps.runbooks.load_sample_data.data import (
    BLOCK_EMPLOYEES,
    BLOCK_ROWS,
    DEPARTMENTS,
    FIXED_ROWS,
    MIN_ROWS,
    TABLES,
    TODAY,
    Block,
    make_rows,
    plan_blocks,
)
from steps.runbooks.load_sample_data.load import PROGRESS_TABLE, DataSet, SchemaContent, batches, choose_action

Rows = dict[str, list[tuple[Any, ...]]]


def data(rows: int, seed: int = 1) -> Rows:
    """Return all rows of a data set as tuples, by table."""
    tables: Rows = {table: [] for table in TABLES}
    for block in plan_blocks(rows):
        for table, texts in make_rows(seed, block).items():
            tables[table] += [ast.literal_eval(text) for text in texts]
    return tables


@functools.cache
def row_count(block: Block) -> int:
    return sum(map(len, make_rows(7, block).values()))


@pytest.fixture(scope="module")
def sample() -> Rows:
    return data(40_000)


@pytest.mark.parametrize("rows", [MIN_ROWS, 1001, 1002, 1003, BLOCK_ROWS + FIXED_ROWS, BLOCK_ROWS + FIXED_ROWS + 1])
@pytest.mark.parametrize("more", [0, 5, 11_849])
def test_row_count_is_exact(rows: int, more: int) -> None:
    for block in plan_blocks(rows + more):
        assert row_count(block) == block.rows
    assert sum(block.rows for block in plan_blocks(rows + more)) == rows + more


def test_rows_are_determined_by_the_seed() -> None:
    block = plan_blocks(30_000)[1]
    assert make_rows(1, block) == make_rows(1, block)
    assert make_rows(1, block)["salaries"] != make_rows(2, block)["salaries"]


def test_smaller_data_set_is_a_prefix_of_a_larger_one(sample: Rows) -> None:
    small = data(20_000)
    whole = [row for row in small["employees"] if row[0] < 10_001 + BLOCK_EMPLOYEES]
    assert sample["employees"][: len(whole)] == whole


def test_primary_keys_are_unique(sample: Rows) -> None:
    keys = {
        "departments": lambda row: row[0],
        "employees": lambda row: row[0],
        "dept_emp": lambda row: row[:2],
        "dept_manager": lambda row: row[:2],
        "titles": lambda row: row[:3],
        "salaries": lambda row: (row[0], row[2]),
    }
    for table, key in keys.items():
        assert len({key(row) for row in sample[table]}) == len(sample[table]), table


def test_every_foreign_key_has_a_parent_row(sample: Rows) -> None:
    employees = {row[0] for row in sample["employees"]}
    departments = {row[0] for row in sample["departments"]}
    for table in ("dept_emp", "dept_manager", "titles", "salaries"):
        assert {row[0] for row in sample[table]} <= employees, table
    for table in ("dept_emp", "dept_manager"):
        assert {row[1] for row in sample[table]} <= departments, table


def test_every_employee_has_a_department_a_title_and_a_salary(sample: Rows) -> None:
    employees = {row[0] for row in sample["employees"]}
    for table in ("dept_emp", "titles", "salaries"):
        assert {row[0] for row in sample[table]} == employees, table


def test_every_department_has_two_consecutive_managers(sample: Rows) -> None:
    by_department = defaultdict(list)
    for number, department, begins, ends in sample["dept_manager"]:
        by_department[department].append((begins, ends, number))
    assert len(by_department) == len(DEPARTMENTS)
    for former, present in map(sorted, by_department.values()):
        assert former[1] == present[0] and present[1] == "9999-01-01"
    titles = {(row[0], row[2]) for row in sample["titles"] if row[1] == "Manager"}
    assert titles == {(row[0], row[2]) for row in sample["dept_manager"]}


def test_periods_are_contiguous_and_start_at_the_hire_date(sample: Rows) -> None:
    hired = {row[0]: row[5] for row in sample["employees"]}
    for table, begins, ends in (("salaries", 2, 3), ("titles", 2, 3), ("dept_emp", 2, 3)):
        periods = defaultdict(list)
        for row in sample[table]:
            periods[row[0]].append((row[begins], row[ends]))
        for number, spans in periods.items():
            spans.sort()
            assert spans[0][0] == hired[number], (table, number)
            assert all(item[1] == other[0] for item, other in zip(spans, spans[1:], strict=False)), (table, number)
            assert all(begin < end for begin, end in spans), (table, number)


def test_employees_were_hired_in_the_past_at_working_age(sample: Rows) -> None:
    for _, birth, _, _, _, hire in sample["employees"]:
        age = (date.fromisoformat(hire) - date.fromisoformat(birth)).days / 365
        assert 19.9 < age < 45.1
        assert date.fromisoformat(hire) < TODAY


def test_distribution_resembles_a_company(sample: Rows) -> None:
    share = {table: len(sample[table]) / 40_000 for table in TABLES}
    assert 0.70 < share["salaries"] < 0.75 and 0.07 < share["employees"] < 0.08
    current = sum(row[3] == "9999-01-01" for row in sample["salaries"]) / len(sample["employees"])
    assert 0.75 < current < 0.85
    pay = sorted(row[1] for row in sample["salaries"])
    assert pay[0] > 20_000 and pay[-1] < 250_000 and 45_000 < pay[len(pay) // 2] < 80_000
    largest = Counter(row[1] for row in sample["dept_emp"]).most_common(1)[0][0]
    assert dict(sample["departments"])[largest] == "Development"
    assert any(not row[2].isascii() for row in sample["employees"])


def test_batches_respect_the_size_limit() -> None:
    rows = [f"({n},'x')" for n in range(1000)]
    texts = list(batches(rows, 1000))
    assert ",".join(texts) == ",".join(rows) and max(map(len, texts)) <= 1000 and len(texts) > 5
    assert list(batches([])) == []


WANTED = DataSet(20_000, 1)
ALL = frozenset(block.number for block in plan_blocks(20_000))


def found(requested: DataSet | None = WANTED, done: frozenset[int] = ALL, *others: str) -> SchemaContent:
    return SchemaContent(True, frozenset({*TABLES, PROGRESS_TABLE, *others}), requested, done)


def test_action_depends_on_the_existing_schema() -> None:
    assert choose_action(SchemaContent(False), "s", WANTED, False) == "make"
    assert choose_action(SchemaContent(True), "s", WANTED, False) == "make", "an empty schema holds nothing to lose"
    assert choose_action(found(), "s", WANTED, False) == "nothing"
    assert choose_action(found(done=frozenset({0})), "s", WANTED, False) == "resume"
    half = SchemaContent(True, frozenset({PROGRESS_TABLE, "departments"}), WANTED, frozenset())
    assert choose_action(half, "s", WANTED, False) == "make", "the load stopped before all tables existed"
    assert choose_action(found(DataSet(20_000, 2)), "s", WANTED, False) == "make", (
        "sample data can be regenerated from its seed"
    )
    assert choose_action(found(), "s", WANTED, True) == "make"


def test_foreign_tables_are_refused_unless_replace_is_set() -> None:
    foreign = SchemaContent(True, frozenset({"orders"}))
    mixed = found(DataSet(20_000, 2), ALL, "orders")
    for each in (foreign, mixed):
        with pytest.raises(Refused, match="did not create .*orders.*replace=true"):
            choose_action(each, "s", WANTED, False)
        assert choose_action(each, "s", WANTED, True) == "make"
    # A schema without the progress table is refused, even if its tables have the sample tables' names.
    with pytest.raises(Refused):
        choose_action(SchemaContent(True, frozenset(TABLES)), "s", WANTED, False)
