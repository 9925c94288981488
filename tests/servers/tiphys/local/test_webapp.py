"""Tests of the local platform's sample web application, over HTTP and with a real server."""

import asyncio
import os
from contextlib import closing
from pathlib import Path
from typing import Any

import aiohttp
import mysql.connector
import pytest
from aiohttp.test_utils import TestServer

from steps.clients.mysql.connection import query
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.local.platform import free_ports
from tests.help.mysql.group import ROOT, Server
from tests.help.waiting import eventually_async
from tiphys.local.containers import webapp
from tiphys.local.kubelet.environment import names_services, resolve, service_variables
from tiphys.local.kubelet.images import launch

POD = {"metadata": {"name": "p", "namespace": "n", "uid": "u"}, "spec": {}, "status": {"podIP": "127.9.1.1"}}


@pytest.fixture(scope="module")
def database(server: Server) -> dict[str, str]:
    """The application's settings, after its own command has created the database."""
    admin = {"ADMIN_USER": ROOT.user, "ADMIN_PASSWORD": ROOT.password}
    settings = {**at(server.address, 3306), "DB_NAME": "webapp", "DB_USER": "app", "DB_PASSWORD": "a'b"}
    webapp.make_database({**settings, **admin, "DB_PASSWORD": "old"})
    webapp.make_database({**settings, **admin})
    return settings


def at(host: str, port: int) -> dict[str, str]:
    return {"DB_HOST": host, "DB_PORT": str(port), "DB_NAME": "x", "DB_USER": "x", "DB_PASSWORD": "x"}


async def get_pages(environment: dict[str, str], *paths: str) -> list[tuple[int, str]]:
    async with TestServer(webapp.application(webapp.Visits(environment))) as server, aiohttp.ClientSession() as session:

        async def get(path: str) -> tuple[int, str]:
            async with session.get(server.make_url(path)) as response:
                return response.status, await response.text()

        return [await get(path) for path in paths]


@pytest.mark.variation
async def test_a_visit_is_written_and_read_back(database: dict[str, str]) -> None:
    first, second, health = await get_pages(database, "/", "/", "/healthz")
    assert (first[0], second[0], health) == (200, 200, (200, "ok\n"))
    assert "Visit" in first[1] and first[1] != second[1]


@pytest.mark.variation
async def test_pool_is_opened_without_a_request_if_the_account_comes_later(server, database, monkeypatch):
    settings = {**database, "DB_USER": "late"}
    visits, has_tried = webapp.Visits(settings), asyncio.Event()

    async def warm():
        await webapp.Visits.warm(visits)
        has_tried.set()

    monkeypatch.setattr(visits, "warm", warm)
    sessions = "SELECT id FROM performance_schema.processlist WHERE user = 'late'"
    async with TestServer(webapp.application(visits)):
        await has_tried.wait()
        webapp.make_database({**settings, "ADMIN_USER": ROOT.user, "ADMIN_PASSWORD": ROOT.password})
        with closing(server.connect()) as root:
            await eventually_async(lambda: len(query(root, sessions)) == webapp.SESSIONS, "the pool's sessions")


async def test_application_user_has_only_the_privileges_it_needs(database: dict[str, str]) -> None:
    def attempt(statement: str) -> int:
        at = {"host": database["DB_HOST"], "port": int(database["DB_PORT"]), "use_pure": True}
        connection = mysql.connector.connect(**at, user="app", password=database["DB_PASSWORD"], database="webapp")
        try:
            connection.cursor().execute(statement)
            return 0
        except mysql.connector.Error as error:
            return int(error.errno)
        finally:
            connection.close()

    assert attempt("DELETE FROM visits") == 1142 and attempt("CREATE DATABASE other") == 1044


async def test_unavailable_database_gives_503_and_the_health_check_passes() -> None:
    front, health = await get_pages(at("127.0.0.1", free_ports(1)[0]), "/", "/healthz")
    assert front[0] == 503 and "database is unavailable" in front[1] and health[0] == 200


async def test_wait_for_a_free_connection_times_out(database: dict[str, str], monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(webapp, "TURN_SECONDS", 0.1)
    visits = webapp.Visits(database)
    for _ in range(webapp.SESSIONS):
        await visits._free.acquire()
    async with asyncio.timeout(30):
        with pytest.raises(TimeoutError):
            await visits.visit()
    visits.close()


@pytest.mark.parametrize("name", ["a-b", "a`b", ""])
def test_invalid_database_name_is_rejected(name: str) -> None:
    with pytest.raises(SystemExit, match="not a valid database name"):
        webapp.make_database({"DB_NAME": name, "DB_USER": "x"})


def service(name: str, address: str, *ports: int) -> dict[str, Any]:
    return {"metadata": {"name": name}, "spec": {"clusterIP": address, "ports": [{"port": port} for port in ports]}}


def test_container_environment_can_reference_service_variables() -> None:
    env = [{"name": "DB_HOST", "value": "$(MY_DEMO_SERVICE_HOST):$(MY_DEMO_SERVICE_PORT)"}]
    container = {"name": "c", "image": "registry.invalid/tiphys/webapp:0.1.0", "args": ["serve"], "env": env}
    assert names_services(container) and not names_services({"env": [{"name": "A", "value": "b"}]})
    services = service_variables([service("my-demo", "127.9.200.1", 3306, 6446), service("pods", "None", 3306)])
    resolved = resolve(container, POD, {}, services)
    assert resolved == {"DB_HOST": "127.9.200.1:3306"}, "service variables are substituted but not exported"
    launched = launch(container, POD, {}, Path(os.devnull), resolved)
    assert list(launched.argv)[1:] == ["-m", "tiphys.local.containers.webapp", "serve"]
