"""Tests that data stored by release 0.1.0 in clusters and buckets still loads, and is written with the same keys.

That release wrote the files in ``data/drill-0.1.0``. They contain a cluster lock and its drill journal entry, a
measurement with its verification and report, and the state of a game day. ``data/drill-0.6.0`` has the
measurement in the form of releases 0.6.0 to 0.9.0.
"""

import gzip
import json
from pathlib import Path
from typing import Any, cast

import pytest

from steps.cluster.locks import cluster_lock, journal
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.resource import Cluster
from steps.drills import measurement
from steps.drills.report import result
from steps.drills.workload import verification
from steps.drills.workload.attempts import Outcome
from steps.runbooks.game_day import state
from tests.help import PROJECT

STORED = PROJECT / "tests/data/drill-0.1.0"
LOCKS = json.loads((STORED / "lock.json").read_text())


class OneCluster:
    """A fake API server with one cluster and the drill journal. It records the last patch of each."""

    namespace = "tiphys"

    def __init__(self, annotations: dict[str, str], entries: dict[str, str]) -> None:
        meta = {"name": "demo", "resourceVersion": "1"}
        self.objects = {
            "innodbclusters": {"metadata": {**meta, "annotations": annotations}},
            "configmaps": {"metadata": meta, "data": entries},
        }
        self.patches: dict[str, Any] = {}

    def cluster(self, name: str) -> Any:
        return Cluster(self.objects["innodbclusters"])

    def patch_cluster(self, *arguments: Any, **options: Any) -> Any:
        return self.patch("innodbclusters", *arguments, **options)

    def find(self, resource: str, name: str) -> Any:
        return self.objects[resource]

    def patch(self, resource: str, name: str, patch: Any, *, resource_version: str) -> None:
        self.patches[resource] = patch


def paths(value: Any, at: str = "") -> set[str]:
    """Return the paths of all keys in a JSON value. The items of a list share one path."""
    if isinstance(value, dict):
        return {f"{at}.{name}" for name in value} | {
            path for name in value for path in paths(value[name], f"{at}.{name}")
        }
    return {path for item in value for path in paths(item, f"{at}[]")} if isinstance(value, list) else set()


def test_stored_lock_round_trips() -> None:
    kube = OneCluster(LOCKS["annotation"], LOCKS["journal"])
    lock = cluster_lock.read(kube.cluster("demo"))
    assert lock is not None and (lock.workflow, lock.operation, lock.expires[:4]) == ("drill-1", "freeze", "2026")
    assert lock.previous_state["process"] == {"pid": 41, "started": 90210}
    assert journal.entries(cast(Kube, kube)) == [journal.Entry("demo", lock)]
    free = OneCluster({}, {})
    cluster_lock.acquire(ClusterHandle(cast(Kube, free), "demo"), lock)
    assert free.patches["innodbclusters"]["metadata"]["annotations"] == LOCKS["annotation"]
    assert free.patches["configmaps"]["data"] == LOCKS["journal"]


def test_stored_measurement_round_trips(tmp_path: Path) -> None:
    stored = json.loads(gzip.decompress((STORED / measurement.FILE).read_bytes()))
    measured = measurement.load(STORED / measurement.FILE)
    assert measured.gaps and measured.injector_evidence and measured.target.other_targets[0].initial_pod.uid == "uid-3"
    measurement.save(measured, tmp_path / "again")
    again = json.loads(gzip.decompress((tmp_path / "again").read_bytes()))
    assert {name: again.get(name) for name in stored} == stored


def test_measurement_with_slowed_clients_round_trips() -> None:
    path = PROJECT / "tests/data/drill-0.6.0" / measurement.FILE
    measured = measurement.load(path)
    assert measured.clients[0].slowed == [(1.5, 2.5)]
    assert measured.clients[0].attempts[0].outcome is Outcome.ACKNOWLEDGED
    assert json.loads(json.dumps(measurement.to_json(measured))) == json.loads(gzip.decompress(path.read_bytes()))


@pytest.mark.parametrize("key", ["clients", "members", "pods", "proof", "stalls", "target", "views"])
def test_measurement_without_its_samples_is_rejected(key: str) -> None:
    stored = json.loads(gzip.decompress((STORED / measurement.FILE).read_bytes()))
    del stored[key]
    with pytest.raises(KeyError, match=key):
        measurement.from_json(stored)


def test_report_has_the_stored_keys_and_numbers() -> None:
    stored = json.loads((STORED / "report.json").read_text())
    verified = verification.load(STORED / "verification.json")
    report = json.loads(
        json.dumps(result.to_json(result.evaluate(measurement.load(STORED / measurement.FILE), verified)))
    )
    assert paths(stored) - paths(report) == set()
    for name in ("numbers", "lost", "copies", "parameters", "verdict"):
        assert report[name] == stored[name], name
    # Ignore the titles, which are display text and may change between releases.
    untitled = [[phase | {"title": ""} for phase in source["phases"]] for source in (report, stored)]
    assert untitled[0] == untitled[1]
    assert [event["key"] for event in report["timeline"]] == [event["key"] for event in stored["timeline"]]


def test_stored_game_day_state_round_trips() -> None:
    content = (STORED / "game-day.json").read_bytes()
    day = state.from_json(content)
    assert day.children[2].run == "gd-02-drain-node" and state.to_json(day) == content
