"""A sample database-backed web application, which the local platform runs for image ``registry.invalid/tiphys/webapp``.

Like a typical application, it takes a pooled connection for each request, writes a row, reads it back and responds. A
drill with `app-url` therefore shows what an application's users would experience. See ``examples/webapp``.

    serve      Serve ``/`` (HTTP 200 if the write and read succeed, else 503) and ``/healthz`` (no database access).
    database   Create the database, table and user with the admin account. Idempotent.

Both commands read DB_HOST, DB_PORT, DB_NAME, DB_USER and DB_PASSWORD from the environment. `serve` also reads HOST and
PORT, and `database` also reads ADMIN_USER and ADMIN_PASSWORD.
"""

import asyncio
import html
import os
import sys
import threading
from collections.abc import AsyncIterator, Mapping
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from typing import Any

import mysql.connector
from aiohttp import web
from mysql.connector.pooling import MySQLConnectionPool

SESSIONS = 4
"""Connection pool size, which also limits the number of requests that use the database concurrently."""
TURN_SECONDS = 1
CONNECT_SECONDS = 2
ANSWER_SECONDS = 3
_WARM_RETRY_SECONDS = 1
TABLE = (
    "CREATE TABLE IF NOT EXISTS visits (id BIGINT UNSIGNED AUTO_INCREMENT PRIMARY KEY,"
    " at TIMESTAMP(3) NOT NULL DEFAULT CURRENT_TIMESTAMP(3))"
)


class Visits:
    """Stores page visits in the database and reads them back. The connection pool is configured from `environment`."""

    def __init__(self, environment: Mapping[str, str]) -> None:
        self._settings = {
            **_server(environment),
            "database": environment["DB_NAME"],
            "user": environment["DB_USER"],
            "password": environment["DB_PASSWORD"],
            "autocommit": True,
        }
        self._pool: MySQLConnectionPool | None = None
        self._lock = threading.Lock()
        self._free = asyncio.Semaphore(SESSIONS)
        self._threads = ThreadPoolExecutor(SESSIONS, thread_name_prefix="database")

    async def visit(self) -> tuple[int, str]:
        """Insert a visit and read it back. Return its ID and the UUID of the server that stored it.

        Raises:
            mysql.connector.Error: The write or the read failed.
            TimeoutError: No connection became free in time. The timeout keeps abandoned requests from piling up during
                an outage and delaying later requests.
        """
        async with asyncio.timeout(TURN_SECONDS):
            await self._free.acquire()
        visit = asyncio.get_running_loop().run_in_executor(self._threads, self._visit)
        # A query keeps its connection even if the request is cancelled, so release the semaphore when the query ends.
        visit.add_done_callback(lambda _: self._free.release())
        return await asyncio.shield(visit)

    def close(self) -> None:
        """Stop accepting requests and cancel any that are queued."""
        self._threads.shutdown(wait=False, cancel_futures=True)

    async def warm(self) -> None:
        """Open the pool's connections in advance. Errors are ignored, because the next request retries."""
        with suppress(mysql.connector.Error, OSError):
            await asyncio.get_running_loop().run_in_executor(self._threads, self._sessions)

    async def _warm_until_open(self) -> None:
        """The account may not exist yet. The first requests would then have to wait for all logins of the pool."""
        await self.warm()
        while self._pool is None:
            await asyncio.sleep(_WARM_RETRY_SECONDS)
            await self.warm()

    def _sessions(self) -> MySQLConnectionPool:
        with self._lock:
            if self._pool is None:
                self._pool = MySQLConnectionPool(pool_name="visits", pool_size=SESSIONS, **self._settings)
            return self._pool

    def _visit(self) -> tuple[int, str]:
        # The pool checks the connection and reconnects if it has been lost.
        session = self._sessions().get_connection()
        try:
            cursor = session.cursor()
            cursor.execute("INSERT INTO visits () VALUES ()")
            number = int(cursor.lastrowid)
            cursor.execute("SELECT @@server_uuid FROM visits WHERE id = %s", (number,))
            rows = cursor.fetchall()
            if not rows:
                raise mysql.connector.Error(f"visit {number} was written but could not be read back")
            return number, str(rows[0][0])
        finally:
            with suppress(mysql.connector.Error, OSError):
                session.close()


def application(visits: Visits) -> web.Application:

    async def front(request: web.Request) -> web.Response:
        try:
            number, server = await visits.visit()
        except (mysql.connector.Error, OSError) as error:  # `OSError` also catches `TimeoutError`.
            print(f"visit failed: {str(error) or 'no database connection was available'}", file=sys.stderr, flush=True)
            return _page(503, "The database is unavailable", "Please try again in a moment.")
        return _page(200, f"Visit {number}", f"Written and read back on server {server}.")

    async def health(request: web.Request) -> web.Response:
        return web.Response(text="ok\n")

    async def lifespan(_: web.Application) -> AsyncIterator[None]:
        warming = asyncio.create_task(visits._warm_until_open())
        yield
        warming.cancel()
        visits.close()

    app = web.Application()
    app.add_routes([web.get("/", front), web.get("/healthz", health)])
    app.cleanup_ctx.append(lifespan)
    return app


def make_database(environment: Mapping[str, str]) -> None:
    """Create the database, its table and a user with only SELECT and INSERT. Reset the user's password."""
    name, user = environment["DB_NAME"], environment["DB_USER"]
    if not name.replace("_", "").isalnum():
        raise SystemExit(f"DB_NAME {name!r} is not a valid database name; use only letters, digits and underscores")
    admin = mysql.connector.connect(
        **_server(environment), user=environment["ADMIN_USER"], password=environment["ADMIN_PASSWORD"]
    )
    try:
        cursor = admin.cursor()
        cursor.execute(f"CREATE DATABASE IF NOT EXISTS `{name}`")
        cursor.execute(f"USE `{name}`")
        cursor.execute(TABLE)
        account, password = (user, "%"), environment["DB_PASSWORD"]
        cursor.execute("CREATE USER IF NOT EXISTS %s@%s IDENTIFIED BY %s", (*account, password))
        cursor.execute("ALTER USER %s@%s IDENTIFIED BY %s", (*account, password))
        cursor.execute(f"GRANT SELECT, INSERT ON `{name}`.* TO %s@%s", account)
    finally:
        admin.close()
    print(f"database {name} and user {user} are ready", flush=True)


def _server(environment: Mapping[str, str]) -> dict[str, Any]:
    return {
        "host": environment["DB_HOST"],
        "port": int(environment.get("DB_PORT", "3306")),
        "connection_timeout": CONNECT_SECONDS,
        "read_timeout": ANSWER_SECONDS,
        "write_timeout": ANSWER_SECONDS,
        "use_pure": True,
    }


def _page(status: int, title: str, text: str) -> web.Response:
    title, text = html.escape(title), html.escape(text)
    page = f"<!doctype html><html lang=en><title>{title}</title><h1>{title}</h1><p>{text}</p></html>\n"
    return web.Response(status=status, text=page, content_type="text/html")


def main(argv: list[str]) -> None:
    if argv == ["database"]:
        make_database(os.environ)
    elif argv == ["serve"]:
        host, port = os.environ.get("HOST", "0.0.0.0"), int(os.environ.get("PORT", "8080"))
        web.run_app(application(Visits(os.environ)), host=host, port=port, access_log=None, print=None)
    else:
        raise SystemExit(f"expected the command serve or database, got {' '.join(argv) or 'nothing'}")


if __name__ == "__main__":
    main(sys.argv[1:])
