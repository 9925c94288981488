"""Searches the API server's objects, /proc and the MySQL servers for leftovers of a drill."""

import json
from pathlib import Path
from typing import Any

from chaos_parts.platform import Platform
from chaos_parts.processes import of_platform
from steps.clients.kube import cordon
from steps.clients.kube.api import Object
from steps.clients.kube.pods import is_ready
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.locks.journal import JOURNAL_CONFIGMAP
from steps.cluster.model.credentials import root_credentials
from steps.core.errors import StepError
from tiphys.local.api.errors import ApiError

MARK = "tiphys.dev/"
LASTING = (
    "tiphys.dev/created-with",
    "tiphys.dev/created-by",
    "tiphys.dev/rebooted-at",
    "tiphys.dev/seen-primary",
    "tiphys.dev/past-runs",
    "tiphys.dev/about",
    "tiphys.dev/cluster-selector",
)
"""Permanent annotations on clusters and templates. They are not reported as leftovers of a drill."""
MAY_NAME_IT = ("events", "workflows", "workflowtaskresults")
"""Resource kinds that record past activity, and may therefore still refer to a drill after it has ended."""
TAIL = 60_000
"""Number of characters saved from the end of each log when a round fails."""


def marks(objects: dict[str, list[Object]]) -> set[str]:
    """Return the drill annotations on all objects except the steps' own pods, as `kind/name key`."""
    found = set()
    for plural, listed in objects.items():
        for resource in listed:
            meta = resource["metadata"]
            if plural == "pods" and "workflows.argoproj.io/workflow" in (meta.get("labels") or {}):
                continue
            keys = [key for key in meta.get("annotations") or {} if key.startswith(MARK) and key not in LASTING]
            found |= {f"{plural}/{meta['name']} {key}" for key in keys}
    return found


class Traces:
    """Finds the leftovers of a drill.

    NetworkPolicies and ConfigMap entries that existed before the benchmark are ignored. There are two exceptions:
    policies with a `tiphys.dev/` label or annotation, and entries in the ConfigMap where drills record their changes.

    Raises:
        StepError, ApiError: The platform does not respond.
    """

    def __init__(self, platform: Platform) -> None:
        self._platform = platform
        objects = platform.objects()
        self._policies = {_name(policy) for policy in objects["networkpolicies"] if MARK not in json.dumps(policy)}
        self._entries = {text for text in _entries(objects) if not text.startswith(f"{JOURNAL_CONFIGMAP} ")}

    def of(self, workflow: str = "") -> list[str]:
        """Describe each resource that a drill left behind. If `workflow` is empty, skip the run-specific checks."""
        try:
            return [*self._objects(workflow), *self._processes(workflow), *self._group()]
        except (StepError, ApiError) as error:
            return [f"cannot check for leftovers: {error}"]

    def _objects(self, workflow: str) -> list[str]:
        objects = self._platform.objects()
        found = [f"annotation {text}" for text in sorted(marks(objects))]
        found += [f"node {_name(node)} is cordoned" for node in objects["nodes"] if cordon.is_cordoned(node)]
        policies = {_name(policy) for policy in objects["networkpolicies"]} - self._policies
        found += [f"networkpolicy {name}" for name in sorted(policies)]
        found += [f"configmap entry {text}" for text in sorted(_entries(objects) - self._entries)]
        for run in objects["workflows"] if workflow else []:
            if _name(run) == workflow and (held := (run.get("status") or {}).get("synchronization")):
                found.append(f"workflow {workflow} still has locks: {json.dumps(held)}")
        if workflow:
            found += _naming(objects, workflow)
        pods = [pod for pod in objects["pods"] if _is_of_cluster(pod, self._platform.cluster)]
        found += [f"pod {_name(pod)} is not ready" for pod in pods if not is_ready(pod)]
        return found

    def _processes(self, workflow: str) -> list[str]:
        found = []
        for process in of_platform(self._platform.home):
            if process.state == "T":
                found.append(f"process {process.pid} is stopped: {process.command[:120]}")
            if workflow and workflow in process.command:
                found.append(f"process {process.pid} is of the drill: {process.command[:120]}")
        return found

    def _group(self) -> list[str]:
        platform = self._platform
        topology = platform.topology()
        primary = topology.primary
        found = [] if topology.is_whole else [f"the group is not whole: {topology.summary()}"]
        if primary is None:
            return found
        credentials = root_credentials(platform.kube, platform.kube.cluster(platform.cluster))
        with session(primary.address, SERVER_PORT, credentials, what=primary.pod) as connection:
            if query(connection, "SHOW SCHEMAS LIKE 'tiphys'"):
                tables = query(connection, "SHOW TABLES FROM tiphys")
                rows = query(connection, "SELECT run, COUNT(*) FROM tiphys.ledger GROUP BY run") if tables else []
                found.append(f"schema tiphys on {primary.pod}: {dict(rows)}")
        return found


def dump(platform: Platform, folder: Path, workflow: str, story: dict[str, Any]) -> Path:
    """Save the process list, the drill and platform logs, and all objects except Secrets, for diagnosis."""
    folder.mkdir(parents=True, exist_ok=True)
    (folder / "round.json").write_text(json.dumps(story, indent=2))
    try:
        objects = platform.objects(without=("secrets",))
    except ApiError as error:
        objects = {"unreadable": [{"error": str(error)}]}
    (folder / "objects.json").write_text(json.dumps(objects, indent=1))
    lines = [f"{p.pid} {p.state} {p.command}" for p in of_platform(platform.home)]
    (folder / "processes.txt").write_text("\n".join(lines))
    for path in (platform.home / "logs").glob("*.log"):
        (folder / path.name).write_text(path.read_text(errors="replace")[-TAIL:])
    for pod in objects.get("pods", []):
        if workflow in _name(pod) or _is_of_cluster(pod, platform.cluster) or "reap" in _name(pod):
            for path in (platform.home / "pods" / pod["metadata"]["uid"]).glob("*.log"):
                (folder / f"{_name(pod)}-{path.name}").write_text(path.read_text(errors="replace")[-TAIL:])
    return folder


def _name(resource: Object) -> str:
    return str(resource["metadata"]["name"])


def _entries(objects: dict[str, list[Object]]) -> set[str]:
    return {f"{_name(configmap)} {key}" for configmap in objects["configmaps"] for key in configmap.get("data") or {}}


def _is_of_cluster(pod: Object, cluster: str) -> bool:
    return (pod["metadata"].get("labels") or {}).get("mysql.oracle.com/cluster") == cluster


def _naming(objects: dict[str, list[Object]], workflow: str) -> list[str]:
    """Describe the objects that still mention `workflow`. Finished pods and the kinds in `MAY_NAME_IT` are ignored."""
    found = []
    for plural, listed in objects.items():
        if plural in MAY_NAME_IT:
            continue
        for resource in listed:
            if workflow not in json.dumps(resource):
                continue
            if plural != "pods":
                found.append(f"{plural}/{_name(resource)} names the drill")
            elif (resource.get("status") or {}).get("phase") not in ("Succeeded", "Failed"):
                found.append(f"pod {_name(resource)} of the drill is {(resource.get('status') or {}).get('phase')}")
    return found
