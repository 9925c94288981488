"""Record an operator's changes to a cluster, and compare them with the recorded behaviour of Oracle's operator."""

import asyncio
import threading
import tomllib
from bisect import bisect_right
from collections.abc import Iterator, Mapping, Sequence
from contextlib import contextmanager
from fnmatch import fnmatchcase
from pathlib import Path
from typing import Any

from steps.core.polling import poll
from tiphys.local.api.client import Kube
from tiphys.local.api.informer import Informer
from tiphys.local.innodbcluster import names
from tiphys.local.process.settings import NAMESPACE

RECORDED = tomllib.loads(Path(__file__).with_name("recorded_operator.toml").read_text())
TIMEOUT_SECONDS = 120.0

FINALIZERS = {
    "kopf.zalando.org/KopfFinalizerMarker": "kopf",
    names.FINALIZER_CLUSTER: "cluster",
    names.FINALIZER_MEMBER: "membership",
}


def facts(obj: Mapping[str, Any]) -> dict[str, str]:
    """Return the tracked fields of an InnoDBCluster or one of its pods."""
    meta, status = obj["metadata"], obj.get("status") or {}
    finalizers = sorted(FINALIZERS.get(name, name) for name in meta.get("finalizers") or [])
    found = {"finalizers": " ".join(finalizers) or "none"}
    if obj.get("kind") == "InnoDBCluster":
        cluster = status.get("cluster") or {}
        found["status"] = f"{cluster.get('status')} {cluster.get('onlineInstances')}" if cluster else ""
        found["created"] = "yes" if status.get("createTime") else ""
        return found
    conditions = {item["type"]: item["status"] for item in status.get("conditions") or []}
    found["deleted"] = "soon" if meta.get("deletionTimestamp") else ""
    found["role"] = (meta.get("labels") or {}).get(names.LABEL_ROLE, "")
    found["configured"] = conditions.get(names.GATE_CONFIGURED, "")
    found["member-ready"] = conditions.get(names.GATE_READY, "")
    found["pod-ready"] = conditions.get("Ready", "")
    return found


class Changes:
    """The changes to one cluster, as lines such as ``cluster status ONLINE 3`` or ``demo-1 role SECONDARY``."""

    def __init__(self) -> None:
        self.lines: list[str] = []
        self._versions: list[int] = []
        self._known: dict[str, dict[str, str]] = {}

    def _add(self, obj: Mapping[str, Any], line: str) -> None:
        """Insert a line in the order of the API server's writes, because separate watches can overtake each other."""
        version = int(obj["metadata"]["resourceVersion"])
        at = bisect_right(self._versions, version)
        self._versions.insert(at, version)
        self.lines.insert(at, line)

    def on_object(self, change: str, obj: Mapping[str, Any]) -> None:
        name = "cluster" if obj.get("kind") == "InnoDBCluster" else str(obj["metadata"]["name"])
        if change == "DELETED":
            self._add(obj, f"{name} gone")
            del self._known[name]
            return
        if name not in self._known:
            self._add(obj, f"{name} new")
        before, now = self._known.get(name, {}), facts(obj)
        self._known[name] = now
        for key, value in now.items():
            if value and value != before.get(key, ""):
                self._add(obj, f"{name} {key} {value}")

    def on_event(self, _change: str, event: Mapping[str, Any]) -> None:
        """Record Join, Rejoin and Error events. Other events are ignored, because they duplicate the object changes."""
        if event.get("reason") in ("Join", "Rejoin"):
            self._add(event, f"event {event['message'].split(' to cluster')[0]}")
        if event.get("type") == "Error":
            self._add(event, f"event {event['reason']}: {event['message']}")

    def primaries(self) -> list[str]:
        """Return the pods that were last seen with the label of a primary."""
        return [name for name, known in list(self._known.items()) if known.get("role") == "PRIMARY"]

    def follow(self, order: Sequence[str], since: int) -> tuple[str, list[str]]:
        """Check that the patterns in `order` match recorded lines in sequence, starting at index `since`.

        Return the first pattern without a match (or "" if all match), and the lines that were searched.
        """
        rest: Iterator[str] = iter(self.lines[since:])
        missing = next((line for line in order if not any(fnmatchcase(seen, line) for seen in rest)), "")
        return missing, self.lines[since : len(self.lines) - len(list(rest))]

    def assert_matches(self, situation: str, since: int, pod: str = "") -> None:
        """Assert that the operator behaves as Oracle's operator did in the recording `situation`.

        Only the changes from index `since` onwards are checked. They must include the expected changes in order, and
        none of the forbidden ones.
        """
        for fact in RECORDED[situation]:
            order = [line.format(pod=pod) for line in fact["order"]]
            for _ in poll(TIMEOUT_SECONDS, interval=0.2):
                missing, lines = self.follow(order, since)
                if not missing:
                    break
            history = "\n  ".join(self.lines[since:])
            assert not missing, f"{situation}: {missing!r} did not occur in order:\n  {history}"
            never = [line.format(pod=pod) for line in fact.get("never", [])]
            wrong = [seen for seen in lines if any(fnmatchcase(seen, line) for line in never)]
            assert not wrong, f"{situation}: Oracle's operator never did {wrong}:\n  {history}"


@contextmanager
def recorded(home: Path, cluster: str) -> Iterator[Changes]:
    """Record a cluster's changes in a background thread for the duration of the block."""
    changes, started, stopped = Changes(), threading.Event(), threading.Event()
    recording = _record(changes, home, cluster, started, stopped)
    thread = threading.Thread(target=lambda: asyncio.run(recording), name=f"changes of {cluster}")
    thread.start()
    try:
        assert started.wait(TIMEOUT_SECONDS), f"the watches for {cluster} did not start"
        yield changes
    finally:
        stopped.set()
        thread.join()


async def _record(
    changes: Changes, home: Path, cluster: str, started: threading.Event, stopped: threading.Event
) -> None:
    def on_cluster(change: str, obj: dict[str, Any]) -> None:
        if obj["metadata"]["name"] == cluster:
            changes.on_object(change, {"kind": "InnoDBCluster", **obj})

    def on_event(change: str, obj: dict[str, Any]) -> None:
        if (obj["involvedObject"]["kind"], obj["involvedObject"]["name"]) == ("InnoDBCluster", cluster):
            changes.on_event(change, obj)

    async with Kube.from_home(home) as kube:
        informers = [
            Informer(kube, "innodbclusters", NAMESPACE),
            Informer(kube, "pods", NAMESPACE, f"{names.LABEL_CLUSTER}={cluster}"),
            Informer(kube, "events", NAMESPACE),
        ]
        for informer, handler in zip(informers, (on_cluster, changes.on_object, on_event), strict=True):
            informer.on_change(handler)
        tasks = [asyncio.create_task(informer.run()) for informer in informers]
        for informer in informers:
            await informer.synced()
        started.set()
        while not stopped.is_set():
            await asyncio.sleep(0.1)
        for task in tasks:
            task.cancel()
        await asyncio.gather(*tasks, return_exceptions=True)
