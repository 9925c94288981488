"""Tests of connections, write checks, sample data and health queries on a real single-member group."""

import uuid
from collections.abc import Iterator
from typing import Any

import mysql.connector
import pytest

from steps.clients.mysql.connection import query, session
from steps.cluster.health.finding import health
from steps.cluster.operations.write_check import prove_write
from steps.cluster.state.facts import read_facts
from steps.cluster.state.facts.read_facts import read_route
from steps.cluster.state.facts.values import Facts
from steps.cluster.state.keyless_tables import read_keyless_tables
from steps.cluster.state.topology import QUEUES_SQL, Topology, executed_gtids, majority_topology, read_views
from steps.core.errors import Refused, StepError, Temporary
from steps.core.log import Progress
from steps.orchestration.inspection.judge import judge_facts
from steps.runbooks.load_sample_data.data import BLOCK_ROWS, TABLES, plan_blocks
from steps.runbooks.load_sample_data.load import PROGRESS_TABLE, DataSet, create_schema, inspect_schema, load
from steps.runbooks.load_sample_data.step import LoadSampleDataOutputs, fill
from tests.help.mysql.group import MEMBER, ROOT, Server
from tests.help.mysql.login import login_as

ADDRESS = MEMBER
UNUSED_ADDRESS = "127.87.254.254"
SEVERAL_BLOCKS = 2 * BLOCK_ROWS + 2000


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(ADDRESS, 3306, ROOT) as opened:
        yield opened


@pytest.fixture
def topology(server: Server) -> Topology:
    views, unreachable = read_views({"demo-0": ADDRESS}, ROOT)
    return majority_topology("demo", 1, views, unreachable)


def checksums(connection: Any, schema: str) -> list[int]:
    rows = query(connection, "CHECKSUM TABLE " + ", ".join(f"{schema}.{table}" for table in TABLES))
    return [row[1] for row in rows]


def test_single_member_is_its_own_majority(topology: Topology) -> None:
    assert topology.is_whole and topology.primary is not None
    assert topology.primary.pod == "demo-0" and topology.primary.address == ADDRESS
    assert topology.views["demo-0"].writable


def test_unreachable_servers_are_listed_with_a_reason(server: Server) -> None:
    addresses = {"demo-0": ADDRESS, "demo-1": UNUSED_ADDRESS, "demo-2": ""}
    views, unreachable = read_views(addresses, ROOT, timeout=1)
    assert set(views) == {"demo-0"}
    assert "Connection refused" in unreachable["demo-1"] and "no address" in unreachable["demo-2"]


def test_connections_use_tls_and_autocommit(connection: Any) -> None:
    assert query(connection, "SHOW STATUS LIKE 'Ssl_cipher'")[0][1] != ""
    assert query(connection, "SELECT @@autocommit") == [(1,)]
    assert query(connection, "SELECT '100%'") == [("100%",)], "a percent sign is literal without parameters"
    assert query(connection, "SELECT %s, %s", ["a'b", 3]) == [("a'b", 3)]
    assert query(connection, "DO 1") == []


def test_access_denied_error_omits_the_password(server: Server) -> None:
    wrong = login_as("root", "not-the-password")
    with pytest.raises(StepError, match="denied access to user 'root'") as caught, session(ADDRESS, 3306, wrong):
        pass
    assert caught.value.exit_code == 1 and "not-the-password" not in str(caught.value)
    assert "not-the-password" not in repr(wrong)


def test_refused_connection_is_temporary() -> None:
    with pytest.raises(Temporary, match=r"member demo-7 .127\.87\.254\.254:3306. is currently unavailable"):  # noqa: SIM117
        with session(UNUSED_ADDRESS, 3306, ROOT, what="member demo-7", timeout=1):
            pass


def test_read_timeout_is_temporary(server: Server) -> None:
    with pytest.raises(Temporary), session(ADDRESS, 3306, ROOT, read_timeout=1) as connection:
        query(connection, "SELECT SLEEP(20)")


def test_statement_error_is_not_temporary(server: Server) -> None:
    with pytest.raises(StepError) as caught, session(ADDRESS, 3306, ROOT) as connection:
        query(connection, "SELECT nonsense")
    assert caught.value.exit_code == 1 and isinstance(caught.value.__cause__, mysql.connector.Error)


def test_write_check_reads_its_row_and_cleans_up(server: Server, connection: Any) -> None:
    assert prove_write(ADDRESS, 3306, {"demo-0": ADDRESS}, ROOT) > 0
    assert query(connection, "SHOW SCHEMAS LIKE 'tiphys'") == []
    query(connection, "CREATE SCHEMA tiphys")
    query(connection, "CREATE TABLE tiphys.others (id INT PRIMARY KEY)")
    prove_write(ADDRESS, 3306, {"demo-0": ADDRESS}, ROOT)
    assert query(connection, "SHOW TABLES FROM tiphys") == [("others",)], "other tables are kept"
    query(connection, "DROP SCHEMA tiphys")


def test_write_check_fails_if_a_member_is_unreachable(server: Server) -> None:
    with pytest.raises(Temporary, match="member demo-1"):
        prove_write(ADDRESS, 3306, {"demo-0": ADDRESS, "demo-1": UNUSED_ADDRESS}, ROOT)
    with session(ADDRESS, 3306, ROOT) as connection:
        assert query(connection, "SHOW SCHEMAS LIKE 'tiphys'") == [], "the schema is also dropped after a failure"


def filled(
    topology: Topology, schema: str, rows: int = 2000, parallel: int = 2, **options: Any
) -> LoadSampleDataOutputs:
    replace = options.pop("replace", False)
    return fill(topology, ROOT, schema, DataSet(rows, options.pop("seed", 1)), parallel=parallel, replace=replace)


def test_interrupted_load_resumes_with_identical_rows(topology: Topology, connection: Any) -> None:
    assert len(plan_blocks(SEVERAL_BLOCKS)) > 2
    wanted = DataSet(SEVERAL_BLOCKS, 1)
    create_schema(connection, "broken", wanted)

    class Breaks(Progress):
        def advance(self, amount: int) -> None:
            raise Temporary("the step's pod was lost")

    with pytest.raises(Temporary):
        load(ADDRESS, ROOT, "broken", wanted, plan_blocks(SEVERAL_BLOCKS), parallel=1, progress=Breaks("x", 1, "rows"))
    content = inspect_schema(connection, "broken")
    assert content.asked == wanted and len(content.done) == 1
    resumed = filled(topology, "broken", SEVERAL_BLOCKS)
    assert (resumed.change, resumed.rows) == ("resumed", SEVERAL_BLOCKS)
    assert filled(topology, "straight", SEVERAL_BLOCKS, parallel=4).change == "made"
    assert checksums(connection, "broken") == checksums(connection, "straight")
    assert filled(topology, "straight", SEVERAL_BLOCKS).change == "nothing"


def test_load_that_was_killed_before_its_first_record_starts_again(topology: Topology, connection: Any) -> None:
    create_schema(connection, "unrecorded", DataSet(SEVERAL_BLOCKS, 1))
    query(connection, f"DELETE FROM unrecorded.{PROGRESS_TABLE}")
    query(connection, f"DROP TABLE {', '.join(f'unrecorded.{table}' for table in TABLES)}")
    assert filled(topology, "unrecorded").change == "made"


def test_sample_data_satisfies_its_foreign_keys(topology: Topology, connection: Any) -> None:
    filled(topology, "keyed")
    orphans = "SELECT COUNT(*) FROM keyed.{} t LEFT JOIN keyed.employees e USING (emp_no) WHERE e.emp_no IS NULL"
    for table in ("dept_emp", "dept_manager", "titles", "salaries"):
        assert query(connection, orphans.format(table)) == [(0,)]
    with pytest.raises(mysql.connector.IntegrityError):
        query(connection, "INSERT INTO keyed.salaries VALUES (1, 1, '2020-01-01', '2021-01-01')")


def test_foreign_schema_is_refused_unless_replace_is_set(topology: Topology, connection: Any) -> None:
    query(connection, "CREATE SCHEMA theirs")
    query(connection, "CREATE TABLE theirs.orders (id INT PRIMARY KEY)")
    with pytest.raises(Refused, match="orders"):
        filled(topology, "theirs")
    assert query(connection, "SHOW TABLES FROM theirs") == [("orders",)]
    assert filled(topology, "theirs", replace=True).rows == 2000


def test_changed_row_count_is_an_error(topology: Topology, connection: Any) -> None:
    filled(topology, "touched")
    query(connection, "DELETE FROM touched.salaries LIMIT 1")
    with pytest.raises(StepError, match="has 1999 rows instead of the requested 2000"):
        filled(topology, "touched")


def test_health_check_finds_tables_without_a_primary_key(topology: Topology, connection: Any) -> None:
    query(connection, "CREATE SCHEMA IF NOT EXISTS bare")
    columns = {
        "log": "line TEXT",
        "nullable": "line VARCHAR(9) UNIQUE",
        "prefix": "line VARCHAR(9) NOT NULL, UNIQUE (line(3))",
        "whole": "line VARCHAR(9) NOT NULL UNIQUE",
    }
    refused = []
    for name, definition in columns.items():
        query(connection, f"CREATE TABLE bare.{name} ({definition})")
        try:
            query(connection, f"INSERT INTO bare.{name} VALUES ('text')")
        except mysql.connector.Error:
            refused.append(f"bare.{name}")
    keyless = read_keyless_tables(connection)
    assert keyless == refused and "bare.log" in keyless and "bare.whole" not in keyless
    assert len(query(connection, QUEUES_SQL)) == 1
    query(connection, "DROP SCHEMA bare")
    assert read_keyless_tables(connection) == []
    route = read_route(ADDRESS, 3306, ROOT, 2)
    assert topology.primary is not None and route.server == topology.primary.id
    facts = Facts("demo", "ONLINE", 1, topology, 0, 0, keyless=keyless)
    assert health(judge_facts(facts)) == "warning"


def test_transaction_missing_on_the_primary_is_errant(connection: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(read_facts, "ERRANT_SECONDS", 0.0)
    own = query(connection, "SELECT @@global.gtid_executed")[0][0]
    assert executed_gtids(ADDRESS, "demo-0", ROOT, 5) == own
    assert read_facts.beyond_primary(connection, own) == ""
    errant = f"{uuid.uuid4()}:1-3"  # Other tests add fixed GTIDs to the shared server.
    assert read_facts.beyond_primary(connection, f"{own},{errant}") == errant
