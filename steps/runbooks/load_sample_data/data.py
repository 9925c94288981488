"""Generates deterministic sample rows modelled on the well-known employees database.

Rows are generated in blocks of employees. A block depends only on the seed and the block number, so blocks can be
generated in any order by any number of workers. With the same seed, a larger data set contains all rows of a smaller
one, except at the end of the smaller set's last block.

An employee's number of rows depends only on the years of service, and every full block has the same distribution of
years. The size of a block is therefore known before it is generated. Dates are relative to a fixed day instead of the
current date.
"""

import math
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import date, timedelta
from itertools import accumulate
from random import Random

from steps.runbooks.load_sample_data.names import (
    DEPARTMENTS,
    FIRST,
    LADDER,
    LADDERS,
    LAST,
    MANAGER,
    STARTING_PAY,
    WEIGHTS,
)

GENERATION = 1
"""The generator's version. Increase it if the same seed and row count no longer produce the same data."""

MAX_YEARS, EMPLOYEES_PER_YEAR = 18, 50
BLOCK_EMPLOYEES = MAX_YEARS * EMPLOYEES_PER_YEAR
"""Employees in a full block. Each length of service from 1 to MAX_YEARS occurs EMPLOYEES_PER_YEAR times."""

FIRST_EMPLOYEE = 10_001
MANAGERS, MANAGER_YEARS = 2 * len(DEPARTMENTS), 12
FIXED_ROWS = len(DEPARTMENTS) + MANAGERS
MIN_ROWS = 1000
"""Minimum number of rows in a data set. It is large enough to include all department managers."""

TODAY, NO_END = date(2026, 1, 1), "9999-01-01"
_START = date(1930, 1, 1)
_DAYS = [(_START + timedelta(days=n)).isoformat() for n in range((date(2046, 1, 1) - _START).days)]
_TODAY, _YEAR = (TODAY - _START).days, 365

TABLES = ("departments", "employees", "dept_manager", "dept_emp", "titles", "salaries")
"""Table names, with parent tables before the tables that refer to them."""

DDL = {
    "departments": "dept_no CHAR(4) NOT NULL, dept_name VARCHAR(40) NOT NULL,"
    " PRIMARY KEY (dept_no), UNIQUE KEY dept_name (dept_name)",
    "employees": "emp_no INT NOT NULL, birth_date DATE NOT NULL, first_name VARCHAR(14) NOT NULL,"
    " last_name VARCHAR(16) NOT NULL, gender ENUM('M','F') NOT NULL, hire_date DATE NOT NULL, PRIMARY KEY (emp_no)",
    "dept_manager": "emp_no INT NOT NULL, dept_no CHAR(4) NOT NULL, from_date DATE NOT NULL, to_date DATE NOT NULL,"
    " PRIMARY KEY (emp_no, dept_no), KEY dept_no (dept_no),"
    " FOREIGN KEY (emp_no) REFERENCES employees (emp_no),"
    " FOREIGN KEY (dept_no) REFERENCES departments (dept_no)",
    "dept_emp": "emp_no INT NOT NULL, dept_no CHAR(4) NOT NULL, from_date DATE NOT NULL, to_date DATE NOT NULL,"
    " PRIMARY KEY (emp_no, dept_no), KEY dept_no (dept_no),"
    " FOREIGN KEY (emp_no) REFERENCES employees (emp_no),"
    " FOREIGN KEY (dept_no) REFERENCES departments (dept_no)",
    "titles": "emp_no INT NOT NULL, title VARCHAR(50) NOT NULL, from_date DATE NOT NULL, to_date DATE,"
    " PRIMARY KEY (emp_no, title, from_date),"
    " FOREIGN KEY (emp_no) REFERENCES employees (emp_no)",
    "salaries": "emp_no INT NOT NULL, salary INT NOT NULL, from_date DATE NOT NULL, to_date DATE NOT NULL,"
    " PRIMARY KEY (emp_no, from_date),"
    " FOREIGN KEY (emp_no) REFERENCES employees (emp_no)",
}
"""Column and key definitions of each table. Multi-primary mode forbids cascades, so none are used."""


def titles_of(years: int) -> int:
    """Return the number of titles that an employee with `years` of service has held."""
    return 1 + (years >= 11) + (years >= 17)


def departments_of(years: int) -> int:
    """Return the number of departments that an employee with `years` of service has worked in."""
    return 1 + (years in (9, 15))


def rows_of(years: int) -> int:
    """Return the total number of rows, in all tables, for an employee with `years` of service."""
    return 1 + departments_of(years) + titles_of(years) + years


BLOCK_ROWS = EMPLOYEES_PER_YEAR * sum(rows_of(years) for years in range(1, MAX_YEARS + 1))


@dataclass(frozen=True)
class Block:
    """One block of employees to generate.

    Attributes:
        number: Zero-based index. Block 0 also contains the departments and the managers.
        rows: The exact number of rows, in all tables together.
    """

    number: int
    rows: int


def plan_blocks(rows: int) -> list[Block]:
    """Split a data set of exactly `rows` rows (at least MIN_ROWS) into blocks."""
    remaining = rows
    blocks: list[Block] = []
    while remaining > 0:
        full_size = BLOCK_ROWS + (0 if blocks else FIXED_ROWS)
        # If the rows left after this block would be too few for one employee, add them to this block.
        size = remaining if remaining < full_size + rows_of(1) else full_size
        blocks.append(Block(len(blocks), size))
        remaining -= size
    return blocks


def make_rows(seed: int, block: Block) -> dict[str, list[str]]:
    """Return the rows of a block by table, each as SQL text in parentheses."""
    rng = Random(f"tiphys {GENERATION} {seed} {block.number}")
    rows: dict[str, list[str]] = {table: [] for table in TABLES}
    first = block.number == 0
    if first:
        rows["departments"] = [f"('d{n:03}','{name}')" for n, name in enumerate(DEPARTMENTS, start=1)]
    remaining = block.rows - (FIXED_ROWS if first else 0)
    number = FIRST_EMPLOYEE + block.number * BLOCK_EMPLOYEES
    for position, years in enumerate(_careers(rng, first, remaining)):
        managing = position if first and position < MANAGERS else None
        _employee(rng, number + position, *years, managing, rows)
    return rows


def _careers(rng: Random, first: bool, remaining: int) -> Iterator[tuple[int, int]]:
    """Yield each employee's years of service and number of salaries, until `remaining` rows are allocated."""
    years = [n for n in range(1, MAX_YEARS + 1) for _ in range(EMPLOYEES_PER_YEAR)]
    if first:
        for _ in range(MANAGERS):
            years.remove(MANAGER_YEARS)
    rng.shuffle(years)
    if first:
        years = [MANAGER_YEARS] * MANAGERS + years
    for position, service in enumerate(years):
        row_count = rows_of(service)
        last = position + 1 == len(years)
        if last or remaining - row_count < rows_of(1):
            # The last employee of a block gets as many salary rows as the block needs to reach its planned size.
            last_service = service if remaining >= row_count else 1
            yield last_service, last_service + remaining - rows_of(last_service)
            return
        yield service, service
        remaining -= row_count


def _employee(
    rng: Random,
    number: int,
    years: int,
    salaries: int,
    managing: int | None,
    rows: dict[str, list[str]],
) -> None:
    """Append one employee's rows."""
    random = rng.random
    department = _department(random()) if managing is None else managing % len(DEPARTMENTS)
    # 80% of the employees are still employed. A former employee's last salary ends on the leaving date.
    stays = random() < 0.8 if managing is None else managing >= len(DEPARTMENTS)
    served = max(years, salaries) * _YEAR
    day = int(random() * _YEAR)
    hired = _TODAY - served + day if stays else _TODAY - served - day - int(random() * 10) * _YEAR
    if managing is not None and not stays:
        hired = _handover(managing) - served
    ends = NO_END if stays else _DAYS[hired + served]
    gender = "M" if random() < 0.6 else "F"
    names = FIRST[gender]
    # Square the random number, so that names at the start of each list are common and names at the end are rare.
    name = f"'{names[int(random() ** 2 * len(names))]}','{LAST[int(random() ** 2 * len(LAST))]}'"
    birth = _DAYS[hired - 20 * _YEAR - int(random() * 25 * _YEAR)]
    rows["employees"].append(f"({number},'{birth}',{name},'{gender}','{_DAYS[hired]}')")
    _departments(rng, number, years, department, hired, ends, rows)
    _titles(rng, number, years, department, hired, ends, managing, rows)
    pay = STARTING_PAY[department] * math.exp((random() + random() + random() - 1.5) * 0.35)
    salary, out = int(pay), rows["salaries"]
    start = hired
    for _ in range(salaries - 1):
        out.append(f"({number},{salary},'{_DAYS[start]}','{_DAYS[start + _YEAR]}')")
        start += _YEAR
        salary += int(random() * 5000) - 800
    out.append(f"({number},{salary},'{_DAYS[start]}','{ends}')")


_SHARES = [share / sum(WEIGHTS) for share in accumulate(WEIGHTS)]


def _department(chance: float) -> int:
    return next((n for n, share in enumerate(_SHARES) if chance < share), len(_SHARES) - 1)


def _handover(managing: int) -> int:
    """Return the day on which a department's second manager takes over from the first."""
    return _TODAY - 5 * _YEAR - 100 * (managing % len(DEPARTMENTS))


def _departments(
    rng: Random, number: int, years: int, department: int, hired: int, ends: str, rows: dict[str, list[str]]
) -> None:
    begins = _DAYS[hired]
    if departments_of(years) == 2:
        moved = _DAYS[hired + years // 2 * _YEAR + int(rng.random() * 300)]
        rows["dept_emp"].append(f"({number},'d{department + 1:03}','{begins}','{moved}')")
        department = (department + 1 + int(rng.random() * (len(DEPARTMENTS) - 1))) % len(DEPARTMENTS)
        begins = moved
    rows["dept_emp"].append(f"({number},'d{department + 1:03}','{begins}','{ends}')")


def _titles(
    rng: Random,
    number: int,
    years: int,
    department: int,
    hired: int,
    ends: str,
    managing: int | None,
    rows: dict[str, list[str]],
) -> None:
    count = titles_of(years)
    ladder = LADDERS.get(DEPARTMENTS[department], LADDER)
    begins = hired
    for step in range(count):
        last = step == count - 1
        title = MANAGER if last and managing is not None else ladder[step]
        until = begins + 4 * _YEAR + int(rng.random() * 3 * _YEAR)
        if managing is not None and not last:
            # A department's second manager starts on the day that the first manager leaves.
            until = _handover(managing) if managing >= len(DEPARTMENTS) else until
        rows["titles"].append(f"({number},'{title}','{_DAYS[begins]}','{ends if last else _DAYS[until]}')")
        if last and managing is not None:
            rows["dept_manager"].append(f"({number},'d{department + 1:03}','{_DAYS[begins]}','{ends}')")
        begins = until
