"""The store of accepted events is durable, deduplicates events and never reuses a name."""

import asyncio
import secrets
import sqlite3
from pathlib import Path
from typing import Any

import pytest

from tiphys.local.events import store as store_module
from tiphys.local.events.store import Store, StoreError, fingerprint


def workflow(cluster: str, *, name: str | None = None, template: str = "t") -> dict[str, Any]:
    meta = {"name": name} if name else {"generateName": f"{template}-"}
    parameters = [{"name": "cluster", "value": cluster}]
    return {
        "metadata": {**meta, "namespace": "tiphys"},
        "spec": {"workflowTemplateRef": {"name": template}, "arguments": {"parameters": parameters}},
    }


async def test_concurrent_events_with_the_same_name_are_accepted_once(tmp_path: Path) -> None:
    store = Store(tmp_path / "events.sqlite")
    wanted = [workflow("a" if n % 2 else "b", name="t-key") for n in range(20)]
    results = await asyncio.gather(*(store.accept(item) for item in wanted))
    assert [item.is_new for item in results].count(True) == 1
    first = next(n for n, item in enumerate(results) if item.is_new)
    for n, item in enumerate(results):
        assert item.same is (n % 2 == first % 2), n
    (kept,) = store.waiting()
    assert kept.workflow == wanted[first]
    await store.close()


async def test_accepted_event_is_on_disk_until_its_workflow_is_created(tmp_path: Path) -> None:
    path = tmp_path / "events.sqlite"
    store = Store(path)
    names = [(await store.accept(workflow(f"c{n}"))).name for n in range(3)]
    # Read through a second connection, to prove that `accept` committed the events before it returned.
    with sqlite3.connect(path) as other:
        assert [row[0] for row in other.execute("SELECT name FROM accepted ORDER BY id")] == names
    other.close()
    await store.created(store.waiting()[0][0])
    await store.close()
    again = Store(path)
    assert [item.workflow["metadata"]["name"] for item in again.waiting()] == names[1:]
    assert again.find("tiphys", names[0]) == fingerprint(workflow("c0"))
    assert again.find("other", names[0]) is None
    await again.close()


async def test_id_of_a_rejected_event_is_never_reused(tmp_path: Path) -> None:
    seen = []
    for _ in range(2):
        store = Store(tmp_path / "events.sqlite")
        for cluster in "ab":
            await store.accept(workflow(cluster, name="t-key"))
            (delivery,) = store.waiting()
            seen.append(delivery.identity)
            await store.refused(delivery.identity)
        await store.close()
    assert seen == sorted(set(seen)), "worker tasks and dead letters are named after the ID"


async def test_generated_name_is_never_reused(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    letters = iter("aaaaa" * 2 + "bbbbb")
    monkeypatch.setattr(secrets, "choice", lambda _: next(letters))
    store = Store(tmp_path / "events.sqlite")
    assert [(await store.accept(workflow("c"))).name for _ in range(2)] == ["t-aaaaa", "t-bbbbb"]
    await store.close()


async def test_cancelled_caller_does_not_block_other_callers(tmp_path: Path) -> None:
    store = Store(tmp_path / "events.sqlite")
    tasks = [asyncio.create_task(store.accept(workflow(f"c{n}", name=f"t-{n}"))) for n in range(10)]
    await asyncio.sleep(0)
    tasks[0].cancel()
    done = await asyncio.gather(*tasks, return_exceptions=True)
    assert isinstance(done[0], asyncio.CancelledError)
    for n, item in enumerate(done[1:], 1):
        assert not isinstance(item, BaseException) and store.find("tiphys", f"t-{n}")
    await store.close()


async def test_full_disk_raises_store_error(tmp_path: Path) -> None:
    store = Store(tmp_path / "events.sqlite")
    store._database.execute("PRAGMA max_page_count = 1")
    with pytest.raises(StoreError, match="full"):
        for n in range(200):
            await store.accept(workflow("c" * 1000, name=f"t-{n}"))
    store._database.execute("PRAGMA max_page_count = 100000")
    assert (await store.accept(workflow("c", name="after"))).is_new
    await store.close()


async def test_old_events_expire_unless_they_are_still_queued(tmp_path: Path) -> None:
    path = tmp_path / "events.sqlite"
    store = Store(path)
    await store.accept(workflow("c", name="made"))
    await store.created(store.waiting()[0][0])
    await store.accept(workflow("c", name="waits"))
    store._database.execute("UPDATE accepted SET accepted = accepted - ?", (store_module.KEEP_SECONDS + 1,))
    await store.close()
    again = Store(path)
    assert again.find("tiphys", "made") is None and again.find("tiphys", "waits") is not None
    await again.close()


def test_fingerprint_covers_only_the_template_and_parameters() -> None:
    item = workflow("a")
    assert fingerprint(item) == fingerprint({**item, "status": {}, "metadata": {}})
    assert fingerprint(item) != fingerprint(workflow("b"))
    assert fingerprint(item) != fingerprint(workflow("a", template="u"))
