"""Builds the input for `incident-report` from the recordings in tests/data/incidents."""

import copy
import functools
import json
import lzma
from collections.abc import Sequence
from datetime import UTC, datetime, timedelta
from typing import Any

from steps.cluster.model.resource import Cluster
from steps.cluster.state.topology import Member, View
from steps.orchestration.incident_analysis.evidence import Evidence, MemberState, container_runs
from tests.help import PROJECT

PODS = ("demo-0", "demo-1", "demo-2")
GROUP = "074fbc20-1d87-5ebc-91e2-43a5dca46a12"


@functools.cache
def _load(name: str) -> dict[str, Any]:
    return json.loads(lzma.decompress((PROJECT / f"tests/data/incidents/{name}.json.xz").read_bytes()))


def members(online: Sequence[str]) -> dict[str, MemberState]:
    """Return the states of a group whose first member is the primary."""
    view = tuple(Member(pod, pod, 3306, "ONLINE", "PRIMARY" if pod == online[0] else "SECONDARY", "") for pod in online)
    return {
        pod: MemberState(View(pod, view, pod == online[0]), f"{GROUP}:1-27", received="", errors=(), is_full=False)
        for pod in online
    }


def real(name: str, online: Sequence[str] = PODS) -> Evidence:
    """Return the evidence that was recorded from real MySQL servers after the fault `name`."""
    found = copy.deepcopy(_load("mysqld")[name])
    at = datetime.fromtimestamp(found["at"], UTC)
    logs = {
        run: found["logs"][run.pod + ".previous" * previous]
        for pod in found["pods"]
        for run, previous, _ in container_runs(pod)
        if run.container == "mysql"
    }
    return Evidence(
        *("demo", "tiphys", at, at - timedelta(hours=1), Cluster(found["cluster"]), found["pods"]),
        events=found["events"],
        runs=[],
        logs=logs,
        members=members(online),
    )


def event(pod: str, reason: str, message: str, at: datetime, kind: str = "Pod", **more: Any) -> dict[str, Any]:
    fields = {"reason": reason, "message": message, "lastTimestamp": at.isoformat(), "type": "Normal", **more}
    return {"metadata": {"name": f"{pod}.{reason}.{at}"}, "involvedObject": {"kind": kind, "name": pod}, **fields}


def oracle(name: str, seconds: float, online: Sequence[str], *, lock: bool = False) -> Evidence:
    """Return incident evidence from the first `seconds` of a recorded fault under Oracle's operator.

    If `lock` is set, the evidence includes the lock that a drill holds on the cluster. Otherwise, the fault looks like
    a real failure instead of a drill.
    """
    changes = [change for change in _load("oracle")[name] if change["t"] <= seconds]
    start = datetime(2026, 12, 18, tzinfo=UTC)
    resource = Cluster(metadata={"name": "demo"}, spec={"instances": 3}, status={})
    if name not in ("deploy", "refused-version"):
        resource["status"]["createTime"] = "2026-12-17T00:00:00Z"
    pods = {pod: {"metadata": {"name": pod}, "status": {}} for pod in PODS}
    events = []
    for change in changes:
        at, fields = start + timedelta(seconds=change["t"]), change.get("fields", {})
        kind, _, subject = (change.get("event") or change.get("changed") or change.get("added") or "").partition("/")
        if "event" in change:
            events.append(event(subject, change["reason"], change["message"], at, kind, type=change["type"]))
        elif kind == "innodbcluster":
            if lock and (text := fields.get("annotations.tiphys.dev/drill")):
                held = {**json.loads(text), "since": at.isoformat()}
                resource["metadata"]["annotations"] = {"tiphys.dev/drill": json.dumps(held)}
            if status := fields.get("status.cluster.status"):
                resource["status"]["cluster"] = {"status": status}
        elif kind == "pod" and subject in pods:
            if "added" in change:
                pods[subject] = {"metadata": {"name": subject, "creationTimestamp": at.isoformat()}, "status": {}}
            if fields.get("conditions.DisruptionTarget"):
                condition = {"type": "DisruptionTarget", "status": "True", "lastTransitionTime": at.isoformat()}
                pods[subject]["status"]["conditions"] = [condition]
    now = start + timedelta(seconds=seconds)
    return Evidence(
        *("demo", "tiphys", now, now - timedelta(hours=1), resource, list(pods.values())),
        events=events,
        members=members(online),
    )
