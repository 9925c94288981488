"""Runs a workflow on the local engine's core logic, with scripted pods, a simulated clock and no API server."""

import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from datetime import UTC, datetime, timedelta
from typing import Any

import yaml

from steps.core.timestamps import format_time
from tiphys.local.engine.locks import Locks
from tiphys.local.engine.model import NODE_ID, NODE_NAME, OUTPUTS, PodOutputs, PodView, SpecError
from tiphys.local.engine.operate import ENDED, advance

Json = dict[str, Any]
STORED_SPEC = "storedWorkflowTemplateSpec"


@dataclass
class End:
    """The scripted result of a pod."""

    code: int = 0
    outputs: Mapping[str, str] = field(default_factory=dict)
    deleted: bool = False
    problem: str = ""
    unstarted: str = ""
    """The kubelet's message, if it fails the pod before the container has started."""


Script = Callable[[str, Json], End | None]
"""A callback that takes a node's name and pod. It returns the pod's result, or None to keep the pod running."""


class World:
    """The manifests, locks and clock that the simulated workflow engine uses."""

    def __init__(self, *manifests: str, limits: Mapping[str, int] | None = None) -> None:
        self.now = datetime(2026, 11, 21, 12, 0, tzinfo=UTC)
        self.manifests = [item for text in manifests for item in yaml.load_all(text, yaml.CSafeLoader)]
        self.limits: Mapping[str, int] = {
            "tiphys/ConfigMap/tiphys-settings/max-concurrent-dry-runs": 100,
            "tiphys/ConfigMap/tiphys-slots/max-concurrent-verifications": 4,
            **(limits or {}),
        }
        self.granted: list[str] = []
        self.locks = Locks(self._limit, self.granted.append)

    def _limit(self, key: str) -> int:
        if "/Mutex/" in key:
            return 1
        if key not in self.limits:
            raise SpecError(f"no limit for {key}")
        return self.limits[key]

    def lookup(self, kind: str, name: str) -> Json | None:
        found = (m for m in self.manifests if m["kind"] == kind and m["metadata"]["name"] == name)
        return next(found, None)


def _stored(workflow: Json, converted_spec: Json | None) -> Json:
    """Convert a Workflow to JSON and back, as the API server does. Its large spec is converted only once."""
    if converted_spec is None or workflow["status"].get(STORED_SPEC) is not converted_spec:
        return json.loads(json.dumps(workflow))
    stored = json.loads(json.dumps({**workflow, "status": {**workflow["status"], STORED_SPEC: None}}))
    stored["status"][STORED_SPEC] = converted_spec
    return stored


class Play:
    """A simulated run of one workflow. A `World` object provides its manifests, locks and clock."""

    def __init__(self, world: World, manifest: str | Json, script: Script | None = None) -> None:
        workflow = yaml.load(manifest, yaml.CSafeLoader) if isinstance(manifest, str) else manifest
        meta = workflow.setdefault("metadata", {})
        meta.setdefault("name", "wf")
        meta |= {"namespace": "tiphys", "uid": f"uid-{meta['name']}", "creationTimestamp": format_time(world.now)}
        self.world, self.workflow = world, workflow
        self.script = script or (lambda node, pod: End())
        self.pods: dict[str, PodView] = {}
        self.created: list[str] = []
        self.stopped: list[str] = []

    @property
    def status(self) -> Json:
        return self.workflow.get("status") or {}

    @property
    def phase(self) -> str:
        return str(self.status.get("phase", ""))

    def step(self) -> bool:
        """Run one reconciliation pass, and return whether anything changed."""
        world = self.world
        outcome = advance(self.workflow, self.pods, world.now, world.lookup, world.locks)
        before = self.workflow
        if outcome.workflow != before:
            self.workflow = _stored(outcome.workflow, self.status.get(STORED_SPEC))
        for pod in outcome.create:
            node = pod["metadata"]["annotations"][NODE_ID]
            if node in self.pods:
                raise AssertionError(f"{node} would run twice")
            self.created.append(pod["metadata"]["annotations"][NODE_NAME])
            self.pods[node] = PodView({**pod, "spec": {**pod["spec"], "nodeName": "node-1"}})
        for name in outcome.stop:
            self.stopped.append(name)
            view = next(v for v in self.pods.values() if v.pod["metadata"]["name"] == name)
            view.pod["metadata"] |= {"deletionTimestamp": format_time(world.now), "deletionGracePeriodSeconds": 0}
            self.end(view, End(143))
        for holder in outcome.release:
            world.locks.release(holder)
        return self.workflow != before or bool(outcome.create)

    def end(self, view: PodView, end: End) -> None:
        """Terminate a pod with the given result."""
        state = {"exitCode": end.code, "finishedAt": format_time(self.world.now)}
        state["reason"] = "Error" if end.code else "Completed"
        if end.deleted:
            view.pod["metadata"] |= {"deletionTimestamp": format_time(self.world.now), "deletionGracePeriodSeconds": 0}
        view.pod["status"] = {
            "phase": "Failed" if end.code else "Succeeded",
            "podIP": "127.85.1.9",
            "containerStatuses": [{"name": "main", "state": {"terminated": state}}],
        }
        if end.unstarted:
            view.pod["status"] = {"phase": "Failed", "message": end.unstarted}
        declared = json.loads(view.pod["metadata"]["annotations"][OUTPUTS])
        known = {item["name"] for item in declared["parameters"]}
        artifacts = tuple({k: a[k] for k in ("name", "path", "s3")} for a in declared["artifacts"])
        view.collected = PodOutputs({k: v for k, v in end.outputs.items() if k in known}, artifacts, end.problem)

    def go(self, passes: int = 60) -> Play:
        """Run the workflow until it ends, or until it has to wait for a timer or for input."""
        for _ in range(passes):
            changed = self.step()
            for view in self.pods.values():
                if view.finished:
                    continue
                ending = self.script(view.pod["metadata"]["annotations"][NODE_NAME], view.pod)
                if ending is None:
                    if view.phase != "Running":
                        changed = True
                        state = {"name": "main", "state": {"running": {}}}
                        view.pod["status"] = {"phase": "Running", "containerStatuses": [state]}
                else:
                    self.end(view, ending)
                    changed = True
            if not changed:
                return self
        raise AssertionError("the workflow is still changing after the maximum number of reconciliation passes")

    def wait(self, seconds: float) -> Play:
        """Advance the clock and continue the run."""
        self.world.now += timedelta(seconds=seconds)
        return self.go()

    def phases(self) -> dict[str, str]:
        """Return the phase of each workflow node. The keys are the node names without the workflow name prefix."""
        name = self.workflow["metadata"]["name"]
        return {n["name"].removeprefix(name) or ".": n["phase"] for n in self.status.get("nodes", {}).values()}

    def node(self, name: str) -> Json:
        wf = self.workflow["metadata"]["name"]
        found: Json = next(n for n in self.status["nodes"].values() if n["name"] == f"{wf}{name}")
        return found

    def args(self, name: str) -> list[str]:
        """Return the container arguments of a node's pod."""
        args: list[str] = self.pods[self.node(name)["id"]].pod["spec"]["containers"][0]["args"]
        return args

    @property
    def ended(self) -> bool:
        return self.phase in ENDED
