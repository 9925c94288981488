"""Tests that the API server's data survives crashes and restarts."""

import asyncio
import json
import signal
import sqlite3
import subprocess
import sys
from pathlib import Path

import pytest

from tests.help.local.apiserver import ApiServerProcess, config_map
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError, Unreachable
from tiphys.local.api.registry import by_plural
from tiphys.local.apiserver.store import Store

pytestmark = pytest.mark.variation

NAMESPACE = "default"


@pytest.mark.soak
async def test_sigkill_loses_no_acknowledged_write(tmp_path: Path) -> None:  # noqa: C901
    server = ApiServerProcess(tmp_path)
    server.start()
    acknowledged: dict[str, int] = {}
    deleted: set[str] = set()
    versions: list[int] = []

    async def write(kube: Kube, name: str) -> None:
        """Create a ConfigMap and keep incrementing a counter in it, recording only the acknowledged writes.

        If the name ends in "d", the ConfigMap is deleted after 20 increments.
        """
        try:
            created = await kube.create("configmaps", config_map(name, NAMESPACE, n="0"))
            acknowledged[name] = 0
            versions.append(int(created["metadata"]["resourceVersion"]))
            for number in range(1, 1000):
                await kube.patch("configmaps", name, {"data": {"n": str(number)}}, NAMESPACE)
                acknowledged[name] = number
                if number == 20 and name.endswith("d"):
                    await kube.delete("configmaps", name, NAMESPACE)
                    deleted.add(name)
                    return
        except Unreachable:
            return

    try:
        for round_number in range(3):
            async with Kube.from_home(server.home) as kube:
                names = [f"r{round_number}-{number}{'d' if number % 2 else 'k'}" for number in range(8)]
                tasks = [asyncio.create_task(write(kube, name)) for name in names]
                async with asyncio.timeout(60):
                    while sum(acknowledged.get(name, 0) for name in names) < 200:
                        await asyncio.sleep(0.01)
                server.stop(signal.SIGKILL)
                # Most writers stop when their connection breaks. Cancel those that would reconnect.
                await asyncio.wait(tasks, timeout=0.5)
                for task in tasks:
                    task.cancel()
                await asyncio.gather(*tasks, return_exceptions=True)
            server.start()
        async with Kube.from_home(server.home) as kube:
            found = {item["metadata"]["name"]: item for item in await kube.list("configmaps", NAMESPACE)}
            for name, number in acknowledged.items():
                if name in deleted:
                    assert name not in found
                elif name in found:
                    # One more write may have been committed but not acknowledged.
                    assert int(found[name]["data"]["n"]) - number in (0, 1), name
                else:
                    assert name.endswith("d") and number >= 20, f"{name} is lost"
            newest = max(int(item["metadata"]["resourceVersion"]) for item in found.values())
            created = await kube.create("configmaps", config_map("last", NAMESPACE))
            assert int(created["metadata"]["resourceVersion"]) > max(newest, *versions)
    finally:
        server.stop()
    with sqlite3.connect(tmp_path / "apiserver.db") as file:
        assert file.execute("PRAGMA integrity_check").fetchone() == ("ok",)
    file.close()


def test_shutdown_is_clean_with_an_open_watch(tmp_path: Path) -> None:
    server = ApiServerProcess(tmp_path)
    server.start()
    script = (
        "import urllib.request, sys;"
        "r = urllib.request.urlopen(urllib.request.Request(sys.argv[1], headers={'Authorization': sys.argv[2]}));"
        "print(r.readline() and 'open', flush=True); r.read()"
    )
    url = f"{server.settings.api_url}/api/v1/namespaces?watch=1"
    watching = subprocess.Popen(
        [sys.executable, "-c", script, url, f"Bearer {server.token()}"],
        stdout=subprocess.PIPE,
        stderr=subprocess.DEVNULL,
    )
    assert watching.stdout
    with watching.stdout as out:
        assert out.readline() == b"open\n"
        assert server.stop(signal.SIGTERM) == 0
        watching.wait(60)
    assert '"trace"' not in server.log()


def test_second_server_on_the_same_folder_fails_to_start(tmp_path: Path) -> None:
    server = ApiServerProcess(tmp_path)
    server.start()
    second = subprocess.run(
        [sys.executable, "-m", "tiphys.local.apiserver", "--home", str(tmp_path)], capture_output=True, timeout=60
    )
    server.stop()
    assert second.returncode == 1
    assert (
        "whether another API server is using this home directory" in json.loads(second.stderr.splitlines()[-1])["text"]
    )


def test_transaction_is_atomic(tmp_path: Path) -> None:
    store, kind, notified = Store(tmp_path / "db"), by_plural("configmaps"), []
    store.listen(lambda _, change: notified.append(change.new.obj["metadata"]["name"]))

    def put(name: str) -> None:
        store.put(kind, {"metadata": {"name": name, "namespace": NAMESPACE, "uid": name}})

    with store.transaction():
        put("a")
        put("b")
        assert notified == []
    assert notified == ["a", "b"]
    with pytest.raises(ApiError), store.transaction():
        raise ApiError(409, "Conflict", "refused before anything was written")
    with pytest.raises(Exception, match="no longer match the database"), store.transaction():
        put("c")
        raise ZeroDivisionError
    store.close()
    again = Store(tmp_path / "db")
    assert [record.obj["metadata"]["name"] for record in again.list_records(kind)] == ["a", "b"]
    again.close()
