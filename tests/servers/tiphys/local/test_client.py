"""Tests of the local platform's client, informer and work queue, against a real API server."""

import asyncio
import signal
from collections.abc import AsyncIterator
from contextlib import suppress
from pathlib import Path

import pytest

from tests.help.local.apiserver import ApiServer, ApiServerProcess, config_map
from tests.help.waiting import eventually_async
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists, ApiError, Conflict, Invalid, NotFound, Unreachable
from tiphys.local.api.informer import Informer, WorkQueue, reconcile_loop
from tiphys.local.api.registry import KINDS, by_kind, by_path, by_plural

pytestmark = pytest.mark.variation

NAMESPACE = "default"


@pytest.fixture
async def kube(api: ApiServer) -> AsyncIterator[Kube]:
    async with Kube.from_home(api.home) as created:
        yield created
        for item in await created.list("configmaps", NAMESPACE):
            await created.delete("configmaps", item["metadata"]["name"], NAMESPACE)


def test_every_kind_can_be_found_by_its_names() -> None:
    for kind in KINDS:
        assert by_plural(kind.plural) is kind
        assert by_kind(kind.api_version, kind.kind) is kind
        assert by_path(kind.group, kind.version, kind.plural) is kind
    assert by_plural("pods").path("a", "b", "log") == "/api/v1/namespaces/a/pods/b/log"
    assert by_plural("nodes").path("a", "n") == "/api/v1/nodes/n"
    with pytest.raises(KeyError, match="known plural names: .*pods"):
        by_plural("Pod")


async def test_objects_are_created_changed_and_deleted(kube: Kube) -> None:
    created = await kube.create("configmaps", config_map("a", NAMESPACE, x="1"))
    assert created["kind"] == "ConfigMap" and created["metadata"]["uid"]
    created["data"] = {"x": "2"}
    again = await kube.replace("configmaps", created)
    with pytest.raises(Conflict, match="the object has been modified"):
        await kube.replace("configmaps", created)
    patched = await kube.patch("configmaps", "a", {"data": {"y": "3"}}, NAMESPACE)
    assert patched["data"] == {"x": "2", "y": "3"}
    with pytest.raises(Conflict):
        stale = {"metadata": {"resourceVersion": again["metadata"]["resourceVersion"]}}
        await kube.patch("configmaps", "a", stale, NAMESPACE)
    with pytest.raises(AlreadyExists):
        await kube.create("configmaps", config_map("a", NAMESPACE))
    with pytest.raises(Invalid, match="lowercase RFC 1123"):
        await kube.create("configmaps", config_map("No_Name", NAMESPACE))
    with pytest.raises(Conflict, match="UID in precondition"):
        await kube.delete("configmaps", "a", NAMESPACE, uid="another")
    await kube.delete("configmaps", "a", NAMESPACE)
    with pytest.raises(NotFound, match='configmaps "a" not found'):
        await kube.get("configmaps", "a", NAMESPACE)
    with pytest.raises(NotFound, match='namespaces "nowhere" not found'):
        await kube.create("configmaps", config_map("a", "nowhere"))


async def test_listed_items_have_a_kind_and_match_the_selectors(kube: Kube) -> None:
    for name, tier in (("a", "x"), ("b", "y")):
        obj = config_map(name, NAMESPACE)
        obj["metadata"]["labels"] = {"tier": tier}
        await kube.create("configmaps", obj)
    found = await kube.list("configmaps", NAMESPACE, labels="tier in (y,z)")
    assert [(item["kind"], item["metadata"]["name"]) for item in found] == [("ConfigMap", "b")]
    found = await kube.list("configmaps", fields="metadata.name!=b")
    assert [item["metadata"]["name"] for item in found] == ["a"]


async def test_repeated_event_increments_its_count(kube: Kube) -> None:
    involved = await kube.create("configmaps", config_map("a", NAMESPACE))
    for _ in range(3):
        await kube.event(involved, "Tested", "all is well", component="test")
    await kube.event(involved, "Tested", "something else", "Warning", "test")
    found = await kube.list("events", NAMESPACE, fields=f"involvedObject.uid={involved['metadata']['uid']}")
    assert sorted((item["message"], item["count"], item["type"]) for item in found) == [
        ("all is well", 3, "Normal"),
        ("something else", 1, "Warning"),
    ]


async def test_unreachable_server_or_missing_token_raises_unreachable(tmp_path: Path) -> None:
    async with Kube("http://127.0.0.1:9", "token") as kube:
        with pytest.raises(Unreachable, match="did not respond within"):
            await kube.wait_ready(0.2)
    async with Kube("http://127.0.0.1:9", tmp_path / "none") as kube:
        with pytest.raises(Unreachable, match="the API server has not started yet"):
            await kube.get("pods", "a", "b")


async def test_informer_resumes_after_a_server_crash(tmp_path: Path) -> None:
    own = ApiServerProcess(tmp_path)
    own.start()
    try:
        async with Kube.from_home(own.home) as kube:
            informer, changes = Informer(kube, "configmaps", NAMESPACE), []
            informer.on_change(lambda change, obj: changes.append((change, obj["metadata"]["name"])))
            following = asyncio.create_task(informer.run())
            await kube.create("configmaps", config_map("a", NAMESPACE, v="1"))
            await kube.create("configmaps", config_map("b", NAMESPACE))
            await informer.synced()
            await eventually_async(lambda: len(informer.objects) == 2)
            own.stop(signal.SIGKILL)
            restarting = asyncio.create_task(asyncio.to_thread(own.start))
            # The informer may not have reopened its watch yet when the following changes are made.
            await restarting
            await kube.patch("configmaps", "a", {"data": {"v": "2"}}, NAMESPACE)
            await kube.delete("configmaps", "b", NAMESPACE)
            await kube.create("configmaps", config_map("c", NAMESPACE))
            await eventually_async(lambda: set(informer.objects) == {(NAMESPACE, "a"), (NAMESPACE, "c")})
            await eventually_async(lambda: informer.objects[NAMESPACE, "a"]["data"] == {"v": "2"})
            assert sorted(changes) == [
                ("ADDED", "a"),
                ("ADDED", "b"),
                ("ADDED", "c"),
                ("DELETED", "b"),
                ("MODIFIED", "a"),
            ]
            following.cancel()
            with suppress(asyncio.CancelledError):
                await following
    finally:
        own.stop()


async def test_request_waits_while_the_server_restarts(tmp_path: Path) -> None:
    own = ApiServerProcess(tmp_path)
    own.start()
    try:
        async with Kube.from_home(own.home) as kube:
            await kube.create("configmaps", config_map("a", NAMESPACE))
            own.stop(signal.SIGKILL)
            request = asyncio.create_task(kube.get("configmaps", "a", NAMESPACE))
            await asyncio.to_thread(own.start)
            # The first request may fail, because it can reuse a pooled connection to the killed server.
            with suppress(Unreachable):
                assert (await request)["metadata"]["name"] == "a"
            assert (await kube.get("configmaps", "a", NAMESPACE))["metadata"]["name"] == "a"
    finally:
        own.stop()


async def test_key_is_handled_by_one_worker_at_a_time_and_retried_on_failure() -> None:
    queue, running, peak, calls = WorkQueue(), 0, 0, []

    async def handler(key: tuple[str, str]) -> float | None:
        nonlocal running, peak
        running += 1
        peak = max(peak, running)
        calls.append(key)
        await asyncio.sleep(0.01)
        running -= 1
        if len(calls) == 1:
            raise ApiError(500, "InternalError", "the first attempt fails")
        if len(calls) == 2:
            raise ZeroDivisionError
        return None

    working = asyncio.create_task(reconcile_loop(queue, handler, workers=4))
    for _ in range(10):
        queue.add(("ns", "a"))
    await asyncio.sleep(0.005)
    # Queue the key again while it is being handled. The handler must then be called again after it returns.
    queue.add(("ns", "a"))
    await eventually_async(lambda: len(calls) >= 3)
    await asyncio.sleep(0.1)
    assert peak == 1 and len(calls) <= 4
    working.cancel()
    with suppress(asyncio.CancelledError):
        await working


async def test_handler_can_requeue_its_key_after_a_delay() -> None:
    queue, calls = WorkQueue(), []

    async def handler(key: tuple[str, str]) -> float | None:
        calls.append(key)
        return 0.01 if len(calls) < 3 else None

    working = asyncio.create_task(reconcile_loop(queue, handler))
    queue.add(("", "node"))
    await eventually_async(lambda: len(calls) == 3)
    working.cancel()
    with suppress(asyncio.CancelledError):
        await working
