"""Tests of watches, with the official client and with raw HTTP streams."""

import json
import threading
import urllib.request
from http.client import HTTPResponse
from pathlib import Path
from typing import Any

import pytest
from kubernetes import client, watch
from kubernetes.client.rest import ApiException

from tests.help.local.apiserver import ApiServer, config_map
from tests.help.local.official_client import NAMESPACE
from tests.help.local.official_client import core as core  # Imported as a pytest fixture.
from tiphys.local.api.registry import by_plural
from tiphys.local.apiserver import watches
from tiphys.local.apiserver.store import Store

MAPS = f"/api/v1/namespaces/{NAMESPACE}/configmaps"


def stream(api: ApiServer, query: str) -> HTTPResponse:
    request = urllib.request.Request(
        f"{api.settings.api_url}{MAPS}?watch=1&{query}", headers={"Authorization": f"Bearer {api.token()}"}
    )
    response: HTTPResponse = urllib.request.urlopen(request, timeout=60)
    return response


def read_events(response: HTTPResponse, count: int | None = None) -> list[dict[str, Any]]:
    """Return the next `count` events, or all events until the stream ends."""
    found = []
    while count is None or len(found) < count:
        line = response.readline()
        if not line:
            break
        found.append(json.loads(line))
    return found


def types_and_names(events: list[dict[str, Any]]) -> list[tuple[str, str]]:
    return [(event["type"], event["object"]["metadata"].get("name", "")) for event in events]


def put(core: client.CoreV1Api, name: str, **labels: str) -> None:
    obj = config_map(name, NAMESPACE)
    obj["metadata"]["labels"] = labels
    try:
        core.create_namespaced_config_map(NAMESPACE, obj)
    except ApiException:
        core.replace_namespaced_config_map(name, NAMESPACE, obj)


def test_the_official_watch_sees_every_change_in_order(core: client.CoreV1Api) -> None:
    version = core.list_namespaced_config_map(NAMESPACE).metadata.resource_version

    def change() -> None:
        put(core, "a")
        put(core, "a", x="y")
        core.delete_namespaced_config_map("a", NAMESPACE)
        put(core, "end")

    changing = threading.Thread(target=change)
    changing.start()
    seen = []
    watching = watch.Watch()
    for event in watching.stream(
        core.list_namespaced_config_map, NAMESPACE, resource_version=version, timeout_seconds=20
    ):
        seen.append((event["type"], event["object"].metadata.name))
        if event["object"].metadata.name == "end":
            watching.stop()
    changing.join(60)
    assert seen == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a"), ("ADDED", "end")]


def test_watch_resumes_from_its_version_and_ends_at_its_timeout(api: ApiServer, core: client.CoreV1Api) -> None:
    put(core, "a")
    put(core, "b")
    version = core.read_namespaced_config_map("a", NAMESPACE).metadata.resource_version
    core.delete_namespaced_config_map("b", NAMESPACE)
    with stream(api, f"resourceVersion={version}&timeoutSeconds=1") as response:
        assert types_and_names(read_events(response)) == [("ADDED", "b"), ("DELETED", "b")]
    # A watch without a `resourceVersion` first lists the existing objects.
    with stream(api, "timeoutSeconds=1") as response:
        assert types_and_names(read_events(response)) == [("ADDED", "a")]
    with stream(api, "timeoutSeconds=1&sendInitialEvents=true&allowWatchBookmarks=1") as response:
        events = read_events(response, 2)
    assert events[1]["type"] == "BOOKMARK"
    assert events[1]["object"]["metadata"]["annotations"] == {"k8s.io/initial-events-end": "true"}


def test_object_entering_or_leaving_a_selector_is_added_or_deleted(api: ApiServer, core: client.CoreV1Api) -> None:
    put(core, "a", tier="x")
    with stream(api, "labelSelector=tier%3Dy&timeoutSeconds=30") as response:
        put(core, "a", tier="y")
        put(core, "a", tier="y", more="1")
        put(core, "b", tier="x")
        put(core, "a", tier="z")
        core.delete_namespaced_config_map("a", NAMESPACE)
        put(core, "end", tier="y")
        events = read_events(response, 4)
    assert types_and_names(events) == [("ADDED", "a"), ("MODIFIED", "a"), ("DELETED", "a"), ("ADDED", "end")]
    assert events[2]["object"]["metadata"]["labels"] == {"tier": "z"}


def test_watch_from_an_expired_or_future_version_gets_410(api: ApiServer, core: client.CoreV1Api) -> None:
    put(core, "a")
    old = core.read_namespaced_config_map("a", NAMESPACE).metadata.resource_version
    put(core, "a", x="y")
    newest = core.read_namespaced_config_map("a", NAMESPACE).metadata.resource_version
    api.stop()  # Restarting the API server clears its history of watch events.
    api.start()
    with stream(api, f"resourceVersion={newest}&timeoutSeconds=1") as response:
        assert read_events(response) == []
    for version in (old, "99999999"):
        code, body = api.request("GET", f"{MAPS}?watch=1&resourceVersion={version}")
        assert code == 410 and json.loads(body)["reason"] == "Expired"


def test_field_selector_on_the_name_watches_one_object(api: ApiServer, core: client.CoreV1Api) -> None:
    with stream(api, "fieldSelector=metadata.name%3Db&timeoutSeconds=30") as response:
        put(core, "a")
        put(core, "b")
        put(core, "a", x="y")
        core.delete_namespaced_config_map("b", NAMESPACE)
        assert types_and_names(read_events(response, 2)) == [("ADDED", "b"), ("DELETED", "b")]


async def test_subscription_that_exceeds_its_backlog_is_marked_overrun(
    monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(watches, "BACKLOG", 3)
    store, kind = Store(tmp_path / "db"), by_plural("configmaps")
    slow = watches.WatchHub(store).subscribe(kind, None)
    for number in range(4):
        store.put(kind, {"metadata": {"name": f"m{number}", "namespace": NAMESPACE, "uid": f"{number}"}})
    assert len(await slow.take(1)) == 3 and slow.overrun
    store.close()


@pytest.mark.variation
def test_stalled_watcher_does_not_block_other_watchers(api: ApiServer, core: client.CoreV1Api) -> None:
    with stream(api, "timeoutSeconds=30"), stream(api, "timeoutSeconds=30") as good:
        big = "x" * 100_000
        for number in range(60):  # Write 6 MB in total, which is more than the socket buffers can hold.
            core.create_namespaced_config_map(NAMESPACE, config_map(f"m{number}", NAMESPACE, v=big))
        assert len(read_events(good, 60)) == 60
