"""A write load that runs inside the server, so that clients do not compete with it for CPU time."""

from concurrent.futures import ThreadPoolExecutor

from steps.clients.mysql.connection import SERVER_PORT, query, session
from tests.help.mysql.group import ROOT, Server

CLIENTS = 16
_TEN_ROWS = ", ".join(["(NULL, RAND() * 1000000, HEX(RANDOM_BYTES(30)), NOW())"] * 10)
SCHEMA = (
    "CREATE SCHEMA bench",
    "CREATE TABLE bench.orders (id BIGINT AUTO_INCREMENT PRIMARY KEY, customer INT, note CHAR(60), placed DATETIME)",
    "CREATE PROCEDURE bench.place(n INT)"
    f" WHILE n > 0 DO INSERT INTO bench.orders VALUES {_TEN_ROWS}; SET n = n - 1; END WHILE",
)


def write(primary: Server, transactions: int) -> None:
    """Commit the given number of ten-row transactions as fast as possible."""

    def client(number: int) -> None:
        with session(primary.address, SERVER_PORT, ROOT, read_timeout=3600) as connection:
            query(connection, "CALL bench.place(%s)", [len(range(number, transactions, CLIENTS))])

    with ThreadPoolExecutor(CLIENTS) as pool:
        list(pool.map(client, range(CLIENTS)))
