"""The output of ``tiphys status``: components, MySQL, S3, nodes, clusters and running workflows."""

import asyncio
import re
import time
from collections.abc import Sequence
from typing import Any

from rich.console import Console, Group, RenderableType
from rich.table import Table
from rich.text import Text

from steps.clients.kube.workflows import NOT_COMPLETED, nodes_of
from steps.core.timestamps import parse_time
from tiphys.argo.nodes import waits_for
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import ApiError
from tiphys.local.api.objects import is_ready
from tiphys.local.mysql.packages import MySQLUnavailable, find
from tiphys.local.platform.readiness import read_readiness
from tiphys.local.platform.record import Record, is_up
from tiphys.local.process.processes import of_platform
from tiphys.local.process.settings import NAMESPACE, Settings
from tiphys.local.s3.state import State

MEASURE = "drill-measure"
"""Name of the drill step that injects the fault. This step is never restarted."""
_TRAILING_SPACES = re.compile(r" +((?:\x1b\[[0-9;]*m)*)$")
COLOURS = {"ready": "green", "starting": "yellow", "restarting": "red", "failed": "red"}


async def gather(settings: Settings) -> dict[str, Any]:
    """Return the platform's status as JSON-compatible data.

    Information that is unavailable is omitted, and the ``problems`` list gives the reason.
    """
    up = is_up(settings.home)
    status: dict[str, Any] = {
        "home": str(settings.home),
        "up": up,
        "network": settings.network,
        "api": settings.api_url,
        "webhooks": f"http://127.0.0.1:{settings.webhook_port}",
        "mysql": _mysql(),
        "problems": [],
    }
    if not up:
        if leftovers := of_platform(settings.home):
            status["problems"].append(
                f"The supervisor was killed and left {len(leftovers)} processes running. Run `tiphys up` to take "
                "them over or `tiphys down` to stop them."
            )
        return status
    record = Record.load(settings.home)
    if record.ending:
        status["problems"].append("The platform is shutting down.")
    status["uptimeSeconds"] = round(time.time() - record.started, 1)
    status["version"] = record.version
    s3 = State.load(settings.home)
    status["s3"] = {
        "kind": s3.kind,
        "version": s3.version,
        "phase": s3.phase,
        "endpoint": settings.s3_url,
        "message": s3.message,
    }
    async with Kube.from_home(settings.home) as kube:
        readiness = await read_readiness(settings, kube)
        status["parts"] = [
            {
                "name": name,
                "state": readiness[name].state,
                "pid": state.pid,
                "uptimeSeconds": round(time.time() - state.since, 1) if state.pid else None,
                "restarts": state.restarts,
                "detail": readiness[name].detail,
            }
            for name, state in record.parts.items()
            if name in readiness
        ]
        try:
            status["nodes"] = [node_row(node) for node in await kube.list("nodes")]
            clusters = await kube.list("innodbclusters")
            status["clusters"] = [cluster_row(cluster) for cluster in clusters]
            workflows = await kube.list("workflows", labels=NOT_COMPLETED)
            status["workflows"] = [workflow_row(workflow) for workflow in workflows if is_running(workflow)]
        except ApiError as error:
            status["problems"].append(f"A request to the API server failed: {error.message}")
    return status


def _mysql() -> dict[str, str]:
    try:
        mysql = find()
        return {"version": mysql.version, "origin": mysql.origin}
    except MySQLUnavailable as error:
        return {"version": "", "origin": "none", "message": str(error)}


def node_row(node: dict[str, Any]) -> dict[str, Any]:
    return {
        "name": node["metadata"]["name"],
        "ready": is_ready(node),
        "cordoned": bool(node.get("spec", {}).get("unschedulable")),
    }


def cluster_row(cluster: dict[str, Any]) -> dict[str, Any]:
    status = cluster.get("status", {}).get("cluster", {})
    spec = cluster.get("spec", {})
    return {
        "namespace": cluster["metadata"].get("namespace", NAMESPACE),
        "name": cluster["metadata"]["name"],
        "status": status.get("status", "PENDING"),
        "online": status.get("onlineInstances", 0),
        "instances": spec.get("instances", 0),
        "routers": spec.get("router", {}).get("instances", 0),
    }


def is_running(workflow: dict[str, Any]) -> bool:
    return not workflow.get("status", {}).get("finishedAt")


async def active_runs(settings: Settings, seconds: float = 3.0) -> list[str]:
    """Return the warnings that `tiphys down` prints about unfinished workflows.

    The list is empty if the API server is unreachable.
    """
    try:
        async with asyncio.timeout(seconds), Kube.from_home(settings.home) as kube:
            return interrupted(await kube.list("workflows", labels=NOT_COMPLETED))
    except ApiError, TimeoutError, OSError:
        return []


def interrupted(workflows: Sequence[dict[str, Any]]) -> list[str]:
    """Return lines that explain how a platform shutdown affects the unfinished runs among `workflows`."""
    running = [workflow for workflow in workflows if is_running(workflow)]
    if not running:
        return []
    names = ", ".join(sorted(workflow["metadata"]["name"] for workflow in running))
    lines = [f"Unfinished runs: {names}. They will resume after the next `tiphys up`."]
    if measuring := sorted(workflow["metadata"]["name"] for workflow in running if _is_measuring(workflow)):
        lines.append(
            f"The measurement in {', '.join(measuring)} cannot be resumed. The drill will end as ABORTED and undo "
            "its changes."
        )
    return lines


def _is_measuring(workflow: dict[str, Any]) -> bool:
    steps = [node for node in nodes_of(workflow).values() if node.get("templateName") == MEASURE]
    return any(step.get("type") == "Pod" and step.get("phase") in ("Pending", "Running") for step in steps)


def workflow_row(workflow: dict[str, Any]) -> dict[str, Any]:
    status = workflow.get("status", {})
    return {
        "name": workflow["metadata"]["name"],
        "phase": status.get("phase", "Pending"),
        "progress": status.get("progress", ""),
        "startedAt": status.get("startedAt"),
        "waitsFor": waits_for(workflow),
    }


def duration(seconds: float | None) -> str:
    """Format a duration compactly, such as 45s, 12m, 3h20m or 5d."""
    if seconds is None:
        return ""
    total = int(seconds)
    if total < 120:
        return f"{total}s"
    if total < 7200:
        return f"{total // 60}m"
    return f"{total // 3600}h{total % 3600 // 60:02}m" if total < 172800 else f"{total // 86400}d"


def rendered(status: dict[str, Any]) -> RenderableType:
    if not status["up"]:
        mysql = status["mysql"]
        mysql_text = f"MySQL {mysql['version']} ({mysql['origin']}) is installed. " if mysql["version"] else ""
        problems = " ".join(status["problems"])
        return Text(
            f"The platform in {status['home']} is down. "
            f"{problems or mysql_text + 'To start the platform, run: tiphys up'}"
        )
    page: list[RenderableType] = [
        Text(f"Platform in {status['home']}, up {duration(status['uptimeSeconds'])}, API {status['api']}")
    ]
    parts = _table("PART", "STATE", "PID", "UP", "RESTARTS", "")
    for part in status["parts"]:
        state = Text(part["state"], style=COLOURS.get(part["state"], "dim"))
        cells = (str(part["pid"] or ""), duration(part["uptimeSeconds"]), str(part["restarts"]), part["detail"])
        parts.add_row(part["name"], state, *cells)
    page.append(parts)
    mysql = status["mysql"]
    page.append(Text(f"\nMySQL {mysql['version'] or 'not found'} ({mysql.get('message') or mysql['origin']})"))
    if nodes := status.get("nodes"):
        names = [f"{item['name']}{' (cordoned)' if item['cordoned'] else ''}" for item in nodes if item["ready"]]
        names += [f"{item['name']} (NotReady)" for item in nodes if not item["ready"]]
        page.append(Text(f"Nodes: {', '.join(names)}"))
    clusters = _table("CLUSTER", "STATUS", "ONLINE", "ROUTERS")
    for item in status.get("clusters", []):
        online = f"{item['online']}/{item['instances']}"
        clusters.add_row(f"{item['namespace']}/{item['name']}", item["status"], online, str(item["routers"]))
    page += [Text(), clusters] if clusters.rows else [Text("No clusters.")]
    workflows = _table("RUNNING WORKFLOW", "PHASE", "PROGRESS", "AGE")
    for item in status.get("workflows", []):
        started = parse_time(item["startedAt"])
        age = duration(time.time() - started.timestamp()) if started else ""
        phase = Text("Suspended", "yellow") if item["waitsFor"] else item["phase"]
        workflows.add_row(item["name"], phase, item["progress"], age)
    page += [Text(), workflows] if workflows.rows else [Text("No workflow is running.")]
    # Print the commands for suspended workflows below the table, so that they are not wrapped and can be copied.
    page += [
        Text(f"{item['name']} {item['waitsFor']}", "yellow") for item in status.get("workflows", []) if item["waitsFor"]
    ]
    page += [Text(problem, style="red") for problem in status["problems"]]
    return Group(*page)


def page_lines(found: dict[str, Any], console: Console) -> list[str]:
    """Render the status as lines of text with the console's colors and without trailing spaces."""
    with console.capture() as captured:
        console.print(rendered(found))
    return [_TRAILING_SPACES.sub(r"\1", line) for line in captured.get().splitlines()]


def _table(*columns: str) -> Table:
    table = Table(box=None, pad_edge=False, header_style="dim")
    for column in columns:
        table.add_column(column, overflow="fold")
    return table
