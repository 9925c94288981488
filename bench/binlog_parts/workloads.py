"""Two workloads of small transactions from 16 clients. Each writes only to the schema `bench`."""

import subprocess
from concurrent.futures import ThreadPoolExecutor

from binlog_parts.write_load import CLIENTS
from steps.clients.mysql.connection import SERVER_PORT, query, session
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import ROOT, Server

ROWS = 10_000
"""Number of rows in each table before the load."""


class Small:
    """One UPDATE and one INSERT in each transaction. A stored procedure runs them, which saves CPU time."""

    SCHEMA = (
        "CREATE SCHEMA bench",
        "CREATE TABLE bench.accounts (id INT PRIMARY KEY, balance BIGINT)",
        "CREATE TABLE bench.orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, account INT, note CHAR(60), placed DATETIME)",
        f"SET cte_max_recursion_depth = {ROWS}",
        "INSERT INTO bench.accounts"
        f" WITH RECURSIVE n (id) AS (SELECT 1 UNION ALL SELECT id + 1 FROM n WHERE id < {ROWS}) SELECT id, 0 FROM n",
        f"""CREATE PROCEDURE bench.place(n INT) WHILE n > 0 DO
            SET @account = 1 + FLOOR(RAND() * {ROWS});
            START TRANSACTION;
            UPDATE bench.accounts SET balance = balance + 1 WHERE id = @account;
            INSERT INTO bench.orders VALUES (NULL, @account, HEX(RANDOM_BYTES(30)), NOW());
            COMMIT;
            SET n = n - 1;
        END WHILE""",
    )

    def prepare(self, primary: Server) -> None:
        sql(primary, *self.SCHEMA)

    def run(self, primary: Server, transactions: int) -> None:
        def client(number: int) -> None:
            with session(primary.address, SERVER_PORT, ROOT, read_timeout=86400) as connection:
                query(connection, "CALL bench.place(%s)", [len(range(number, transactions, CLIENTS))])

        with ThreadPoolExecutor(CLIENTS) as pool:
            list(pool.map(client, range(CLIENTS)))


class Sysbench:
    """sysbench's `oltp_write_only` on four tables: two UPDATEs, one DELETE and one INSERT in each transaction."""

    def prepare(self, primary: Server) -> None:
        sql(primary, "CREATE SCHEMA bench")
        self._sysbench(primary, "prepare")

    def run(self, primary: Server, transactions: int) -> None:
        self._sysbench(primary, f"--threads={CLIENTS}", f"--events={transactions}", "--time=0", "run")

    def _sysbench(self, primary: Server, *words: str) -> None:
        login = [f"--mysql-socket={primary.folder / 's'}", "--mysql-user=root", "--mysql-db=bench"]
        tables = ["--tables=4", f"--table-size={ROWS}", "--rand-type=uniform"]
        subprocess.run(["sysbench", "oltp_write_only", *login, *tables, *words], check=True, stdout=subprocess.DEVNULL)


WORKLOADS = {"small": Small(), "sysbench": Sysbench()}
