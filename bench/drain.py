"""Compares the time to drain a node of 200 pods with the time that its slowest pod takes to terminate.

The local platform's API server and controllers run in a temporary folder. The scheduler, ReplicaSets, StatefulSets,
disruption budgets and drain (:mod:`steps.drills.faults.drain.eviction`) are the real implementations. The pods have no
processes. This program acts as the kubelet. It marks each pod Ready shortly after it is scheduled, and removes a
terminating pod after a delay. One pod takes ``--slowest`` seconds to terminate, and the others take a tenth to a third
of that. Twenty pods belong to StatefulSets whose budgets allow one disruption at a time, so each must wait until the
previous one is Ready on the other node.

Usage: ``python bench/drain.py [--pods 200] [--behind 20] [--groups 10] [--slowest 30] [--kubectl]``. Prints one JSON
line per drain method. ``ratio`` is the drain time divided by the measured termination time of the slowest pod.
``--kubectl`` repeats the drain with ``kubectl drain`` for comparison. The exit code is 1 if our ratio is above 1.2.
"""

from __future__ import annotations

import asyncio
import json
import os
import random
import signal
import subprocess
import sys
import tempfile
import threading
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path
from typing import Any

import click

from steps.cluster.client import Kube, connect
from steps.core.polling import poll
from steps.drills.faults.drain.eviction import Action, Policy, decide, describe_remaining, drain, drain_timeout, pods_on
from tiphys.local.api.client import Kube as LocalKube
from tiphys.local.api.errors import ApiError
from tiphys.local.api.informer import Informer
from tiphys.local.platform.access import write_kubeconfig
from tiphys.local.process.settings import Settings

LIMIT = 1.2
DRAINED, SPARE = "drained", "spare"
READY_SECONDS = 0.3
WAIT_SECONDS = 600.0


class Kubelet(threading.Thread):
    """A fake kubelet that marks pods Ready and removes each terminating pod after a per-pod delay.

    `own` maps the UID of each removed pod to the seconds that the pod took to terminate.
    """

    def __init__(self, home: Path, slowest: float) -> None:
        super().__init__(name="kubelet", daemon=True)
        self._home, self._slowest = home, slowest
        self._loop = asyncio.new_event_loop()
        self._seen: set[tuple[str, str]] = set()
        self._tasks: set[asyncio.Task[None]] = set()
        self.own: dict[str, float] = {}

    def run(self) -> None:
        with suppress(asyncio.CancelledError):
            self._loop.run_until_complete(self._main())

    def stop(self) -> None:
        self._loop.call_soon_threadsafe(lambda: [task.cancel() for task in asyncio.all_tasks(self._loop)])
        self.join(30)

    async def _main(self) -> None:
        async with LocalKube.from_home(self._home) as kube:
            pods = Informer(kube, "pods")
            pods.on_change(lambda change, pod: self._changed(kube, change, pod))
            await pods.run()

    def _changed(self, kube: LocalKube, change: str, pod: dict[str, Any]) -> None:
        meta = pod["metadata"]
        if change == "DELETED":
            return
        if meta.get("deletionTimestamp"):
            self._once("go", meta["uid"], self._terminate(kube, pod))
        elif pod["spec"].get("nodeName"):
            self._once("start", meta["uid"], self._start(kube, pod))

    def _once(self, what: str, uid: str, work: Any) -> None:
        if (what, uid) in self._seen:
            work.close()
            return
        self._seen.add((what, uid))
        task = self._loop.create_task(work)
        self._tasks.add(task)
        task.add_done_callback(self._tasks.discard)

    async def _start(self, kube: LocalKube, pod: dict[str, Any]) -> None:
        await asyncio.sleep(READY_SECONDS)
        conditions = [{"type": kind, "status": "True"} for kind in ("PodScheduled", "ContainersReady", "Ready")]
        status = {"status": {"phase": "Running", "conditions": conditions}}
        with suppress(ApiError):
            await kube.patch("pods", pod["metadata"]["name"], status, pod["metadata"]["namespace"], "status")

    async def _terminate(self, kube: LocalKube, pod: dict[str, Any]) -> None:
        meta, began = pod["metadata"], time.monotonic()
        await asyncio.sleep(self._termination_seconds(pod))
        with suppress(ApiError):
            await kube.delete("pods", meta["name"], meta["namespace"], grace=0, uid=meta["uid"])
        self.own[meta["uid"]] = time.monotonic() - began

    def _termination_seconds(self, pod: dict[str, Any]) -> float:
        app = pod["metadata"]["labels"]["app"]
        if app == "slow":
            return self._slowest
        if app.startswith("shy"):
            return self._slowest / 10
        return random.Random(pod["metadata"]["uid"]).uniform(self._slowest / 10, self._slowest / 3)


@click.command(help=(__doc__ or "").split("\n\n")[0])
@click.option("--pods", default=200, help="Number of pods on the node.")
@click.option("--behind", default=20, help="Number of pods that are covered by disruption budgets.")
@click.option("--groups", default=10, help="Number of PodDisruptionBudgets, each allowing one disruption.")
@click.option("--slowest", default=30.0, help="Seconds that the slowest pod takes to terminate.")
@click.option("--kubectl", is_flag=True, help="Also drain the node with kubectl.")
def main(pods: int, behind: int, groups: int, slowest: float, kubectl: bool) -> None:
    """Fill a node, drain it, and print the time that the drain took."""
    with tempfile.TemporaryDirectory(prefix="tiphys-bench-drain-") as folder, platform(Path(folder)) as settings:
        kube = connect("tiphys")
        kubelet = Kubelet(settings.home, slowest)
        kubelet.start()
        fill(kube, pods, behind, groups)
        ours = empty(kube, kubelet, pods, behind, groups, by_kubectl=False)
        if kubectl:
            for node in (DRAINED, SPARE):
                kube.patch("nodes", node, {"spec": {"unschedulable": None if node == DRAINED else True}})
            for pod in kube.all("pods"):
                kube.delete("pods", pod["metadata"]["name"], grace_seconds=0)
            wait(lambda: filled(kube, pods), f"{pods} pods ready on the node again")
            empty(kube, kubelet, pods, behind, groups, by_kubectl=True)
        kubelet.stop()
    sys.exit(0 if ours <= LIMIT else 1)


def empty(kube: Kube, kubelet: Kubelet, pods: int, behind: int, groups: int, *, by_kubectl: bool) -> float:
    """Drain the node, print the measurements, and return the drain time divided by the longest pod termination time."""
    on_node = pods_on(kube, DRAINED)
    kube.patch("nodes", SPARE, {"spec": {"unschedulable": None}})
    load, began = os.getloadavg()[0], time.monotonic()
    attempts: int | None = None
    if by_kubectl:
        subprocess.run(["kubectl", "drain", DRAINED, "--timeout=1200s"], check=True, stdout=subprocess.DEVNULL)
    else:
        kube.patch("nodes", DRAINED, {"spec": {"unschedulable": True}})
        decisions = decide(on_node, Policy("bench", "tiphys", "none"))
        assert len([decision for decision in decisions if decision.action is Action.EVICT]) == pods
        budgets = {
            pod["metadata"]["uid"]: app
            for pod in on_node
            if (app := pod["metadata"]["labels"]["app"]).startswith("shy")
        }
        evictions = drain(kube, DRAINED, decisions, max(drain_timeout(decisions), WAIT_SECONDS), budgets=budgets)
        assert not describe_remaining(evictions), describe_remaining(evictions)
        attempts = sum(eviction.attempts for eviction in evictions)
    took = time.monotonic() - began
    uids = {pod["metadata"]["uid"] for pod in on_node}
    assert not uids & {pod["metadata"]["uid"] for pod in pods_on(kube, DRAINED)}
    slowest = max(seconds for uid, seconds in kubelet.own.items() if uid in uids)
    figures = {
        "bench": "drain",
        "by": "kubectl" if by_kubectl else "tiphys",
        "pods": pods,
        "behind_budgets": behind,
        "budgets": groups,
        "drain_seconds": round(took, 2),
        "slowest_pod_seconds": round(slowest, 2),
        "ratio": round(took / slowest, 3),
        "evictions_asked": attempts,
        "load": round(load, 1),
        "cores": os.cpu_count(),
    }
    print(json.dumps(figures), flush=True)
    return took / slowest


def fill(kube: Kube, pods: int, behind: int, groups: int) -> None:
    """Create two nodes, and schedule all pods on the node that will be drained."""
    for node in (DRAINED, SPARE):
        labels = {"kubernetes.io/hostname": node}
        spec = {"unschedulable": True} if node == SPARE else {}
        meta = {"name": node, "labels": labels}
        kube.create("nodes", {"apiVersion": "v1", "kind": "Node", "metadata": meta, "spec": spec})
        status = {"conditions": [{"type": "Ready", "status": "True"}], "allocatable": {"pods": str(3 * pods)}}
        kube.patch("nodes", node, {"status": status}, subresource="status")
    for number in range(groups):
        app = f"shy-{number}"
        replicas = behind // groups + (1 if number < behind % groups else 0)
        budget = {"maxUnavailable": 1, "selector": {"matchLabels": {"app": app}}}
        create(kube, "poddisruptionbudgets", "policy/v1", "PodDisruptionBudget", app, budget)
        more = {"serviceName": app, "podManagementPolicy": "Parallel"}
        create(kube, "statefulsets", "apps/v1", "StatefulSet", app, more | workload(app, replicas, 30))
    create(kube, "replicasets", "apps/v1", "ReplicaSet", "slow", workload("slow", 1, 300))
    left = pods - behind - 1
    for number in range(0, left, 30):
        app = f"web-{number // 30}"
        create(kube, "replicasets", "apps/v1", "ReplicaSet", app, workload(app, min(30, left - number), 30))
    wait(lambda: filled(kube, pods), f"{pods} pods ready on the node")


def filled(kube: Kube, pods: int) -> bool:
    """Return whether all pods are Ready on the node to be drained, and every PodDisruptionBudget allows an eviction."""
    ready = [
        pod
        for pod in pods_on(kube, DRAINED)
        if not pod["metadata"].get("deletionTimestamp")
        and any(item["type"] == "Ready" for item in (pod.get("status") or {}).get("conditions") or [])
    ]
    budgets = [item.get("status") or {} for item in kube.all("poddisruptionbudgets")]
    return len(ready) == pods and all(item.get("disruptionsAllowed") == 1 for item in budgets)


def workload(app: str, replicas: int, grace: int) -> dict[str, Any]:
    """Return the spec fields that ReplicaSets and StatefulSets have in common."""
    container = {"name": "main", "image": "bench.invalid/none:1"}
    spec = {"containers": [container], "terminationGracePeriodSeconds": grace}
    template = {"metadata": {"labels": {"app": app}}, "spec": spec}
    return {"replicas": replicas, "selector": {"matchLabels": {"app": app}}, "template": template}


def create(kube: Kube, resource: str, version: str, kind: str, name: str, spec: dict[str, Any]) -> None:
    kube.create(resource, {"apiVersion": version, "kind": kind, "metadata": {"name": name}, "spec": spec})


def wait(until: Any, what: str) -> None:
    """Poll the condition `until`, and fail if it is not true within `WAIT_SECONDS`."""
    if not any(until() for _ in poll(WAIT_SECONDS, interval=0.5)):
        raise click.ClickException(f"timed out after {WAIT_SECONDS:.0f} s waiting for: {what}")


@contextmanager
def platform(home: Path) -> Iterator[Settings]:
    """Run an API server and the controllers, and point KUBECONFIG at them."""
    settings = Settings(home, network=random.randint(100, 199))
    settings.save()
    running = []
    with (home / "bench.log").open("ab") as log:
        for part in ("apiserver", "controllers"):
            command = [sys.executable, "-m", f"tiphys.local.{part}", "--home", str(home)]
            running.append(subprocess.Popen(command, stderr=log, stdin=subprocess.DEVNULL))
    try:
        wait(settings.token_file.exists, "the API server's token")
        write_kubeconfig(settings)
        os.environ["KUBECONFIG"] = str(settings.kubeconfig)
        kube = connect("tiphys")
        wait(lambda: answers(kube), "the API server answers")
        yield settings
    finally:
        for process in reversed(running):
            process.send_signal(signal.SIGTERM)
            process.wait(60)


def answers(kube: Kube) -> bool:
    try:
        kube.all("nodes")
    except Exception:
        return False
    return True


if __name__ == "__main__":
    main()
