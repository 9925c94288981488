"""The commands that read the binlog archive, after 16 clients have written 20,000 transactions for each unit of scale.

Each transaction updates one of its client's 60 rows, and inserts a row. The replica has MySQL's default settings.
"""

from concurrent.futures import ThreadPoolExecutor

from binlog_replay import new_server

from command_parts.stopwatch import Stopwatch
from steps.backups.loading.rows import Target
from steps.clients.mysql.connection import query
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import REPLICATION
from tests.help.scenarios.platform_run import wait_for

SOURCE = "busy"
CLIENTS, OWN_ROWS = 16, 60
_SCHEMA = (
    "CREATE SCHEMA shop",
    "CREATE TABLE shop.accounts (id INT PRIMARY KEY, balance BIGINT)",
    "CREATE TABLE shop.orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, account INT, note CHAR(60))",
    "CREATE TABLE shop.notes (id INT PRIMARY KEY)",
    f"INSERT INTO shop.accounts VALUES {', '.join(f'({number}, 0)' for number in range(CLIENTS * OWN_ROWS))}",
    "INSERT INTO shop.notes VALUES (1), (2)",
    f"""CREATE PROCEDURE shop.place(client INT, n INT) WHILE n > 0 DO
        SET @account = client * {OWN_ROWS} + FLOOR(RAND() * {OWN_ROWS});
        START TRANSACTION;
        UPDATE shop.accounts SET balance = balance + 1 WHERE id = @account;
        INSERT INTO shop.orders VALUES (NULL, @account, HEX(RANDOM_BYTES(30)));
        COMMIT;
        SET n = n - 1;
    END WHILE""",
)
_CHECKSUMS = "CHECKSUM TABLE shop.accounts, shop.orders"
_EXECUTED = "SELECT @@global.gtid_executed"
_STOPPED_THREADS = """SELECT 1 FROM performance_schema.replication_applier_status WHERE service_state <> 'ON'
    UNION SELECT 1 FROM performance_schema.replication_connection_status WHERE service_state <> 'ON'"""


def measure(watch: Stopwatch, scale: int) -> None:
    watch.platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=0)
    source = watch.primary(SOURCE)
    account = f"CREATE USER {REPLICATION.user} IDENTIFIED BY '{REPLICATION.password}'"
    watch.sql(SOURCE, *_SCHEMA, account, f"GRANT REPLICATION SLAVE ON *.* TO {REPLICATION.user}")
    watch.platform.succeeds("backup", cluster=SOURCE)
    ((before,),) = watch.sql(SOURCE, _EXECUTED)
    mistake = _gtid_of(watch, "DELETE FROM shop.notes")
    _write(source, 20_000 * scale)
    checksums = watch.sql(SOURCE, _CHECKSUMS)
    _archive(watch)
    for number in watch.rounds:
        assert _replicate(watch, source, before) == checksums
        copy = f"copy{number}"
        watch.platform.succeeds("deploy-cluster", cluster=copy, servers=1, routers=0)
        watch.submit("restore", "recovery", cluster=copy, from_cluster=SOURCE, backup="latest", until="latest")
        assert watch.sql(copy, _CHECKSUMS) == checksums
        watch.platform.kube.delete("innodbclusters", copy)
        watch.tiphys("binlogs", "status", "-c", SOURCE)
        watch.tiphys("binlogs", "list", "-c", SOURCE, "--since=1d", "--table=shop.notes")
        watch.tiphys("binlogs", "show", mistake, "-c", SOURCE)
        watch.tiphys("binlogs", "export", "-c", SOURCE, "--since=1d", f"--to={watch.folder / copy}")
    watch.submit("recover-table", cluster=SOURCE, tables="shop.notes", before_gtid=mistake)
    watch.submit("undo-transaction", cluster=SOURCE, gtid=mistake, dry_run="false")


def _gtid_of(watch: Stopwatch, statement: str) -> str:
    difference = "SELECT GTID_SUBTRACT(@@gtid_executed, @before)"
    return str(watch.sql(SOURCE, "SET @before = @@gtid_executed", statement, difference)[0][0])


def _write(source: Target, transactions: int) -> None:
    def client(number: int) -> None:
        with source.session(None) as connection:
            query(connection, "SET foreign_key_checks = 1")
            query(connection, "CALL shop.place(%s, %s)", [number, transactions // CLIENTS])

    with source.session() as connection, ThreadPoolExecutor(CLIENTS) as pool:
        query(connection, "SET GLOBAL sync_binlog = 0, GLOBAL innodb_flush_log_at_trx_commit = 2")
        list(pool.map(client, range(CLIENTS)))


def _archive(watch: Stopwatch) -> None:
    """Start the archiver, and wait until it has copied the last transaction."""
    watch.platform.kube.patch("innodbclusters", SOURCE, {"metadata": {"labels": {"tiphys.dev/binlogs": "on"}}})
    last = _gtid_of(watch, "CREATE SCHEMA last")
    watch.platform.submit("archive-binlogs", cluster=SOURCE, max_lag_seconds=2)
    recovery = {"cluster": "trial", "create": "true", "from_cluster": SOURCE, "backup": "latest", "until_gtid": last}
    wait_for(lambda: watch.platform.run("restore", dry_run="true", **recovery).phase == "Succeeded", "the archive")


def _replicate(watch: Stopwatch, source: Target, before: str) -> object:
    """Time a replica that has the data of the backup, and return its checksums."""
    wait = f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{watch.sql(SOURCE, _EXECUTED)[0][0]}', 25)"
    with new_server(in_group=False) as replica:
        sql(replica, *_SCHEMA, f"SET GLOBAL gtid_purged = '+{before}'")
        sql(replica, f"CHANGE REPLICATION SOURCE TO SOURCE_HOST='{source.host}', SOURCE_AUTO_POSITION=1, SOURCE_SSL=1")

        def catch_up() -> None:
            sql(replica, f"START REPLICA USER='{REPLICATION.user}' PASSWORD='{REPLICATION.password}'")
            while sql(replica, wait) != [(0,)]:
                assert sql(replica, _STOPPED_THREADS) == [], replica.errors()

        watch.time("recovery", "replica", catch_up)
        return sql(replica, _CHECKSUMS)
