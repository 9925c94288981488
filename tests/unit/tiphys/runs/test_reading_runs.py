"""Following and listing runs puts little load on the API server."""

from types import SimpleNamespace

import pytest

from steps.core import polling
from tiphys.clients.user import UserClient
from tiphys.runs import following


class SimulatedClock(polling.Clock):
    time = 0.0

    def now(self):
        return self.time

    def sleep(self, seconds):
        self.time += seconds


@pytest.mark.parametrize(("seconds", "most_reads", "most_delay"), [(5, 15, 0.4), (3600, 800, 5)])
def test_wait_slows_down_only_for_a_run_that_does_not_change(seconds, most_reads, most_delay):
    reads = []

    def workflow(name):
        reads.append(polling.now())
        phase = "Succeeded" if polling.now() >= seconds else "Running"
        return {"metadata": {"name": name}, "spec": {}, "status": {"phase": phase, "nodes": {}}}

    cluster = SimpleNamespace(namespace="orders", workflow=workflow, all=lambda *_: [])
    with polling.use_clock(SimulatedClock()):
        following.follow(cluster, "backup-1", timeout=None)
    assert len(reads) <= most_reads and reads[-1] - seconds <= most_delay


def test_newest_runs_are_found_across_pages():
    runs = [{"metadata": {"name": f"run-{n}", "creationTimestamp": f"{n * 7 % 250:03}"}} for n in range(250)]
    sizes = []

    def answer(_method, _path, _action, query):
        start = int(query.get("continue", 0))
        end = start + int(query["limit"])
        sizes.append(len(runs[start:end]))
        return {"items": runs[start:end], "metadata": {"continue": str(end) if end < len(runs) else ""}}

    cluster = object.__new__(UserClient)
    cluster.namespace, cluster._call = "orders", answer
    assert [run["metadata"]["creationTimestamp"] for run in cluster.newest_workflows(3)] == ["249", "248", "247"]
    assert sizes == [100, 100, 50]
