"""Server-side printing, which returns objects as a Table with the columns defined in the registry."""

from collections.abc import Callable, Sequence
from datetime import UTC, datetime
from typing import Any

from aiohttp import web

from tiphys.local.api.objects import condition
from tiphys.local.api.registry import Column, Kind
from tiphys.local.apiserver.selectors import selector_text
from tiphys.local.apiserver.store import Record, dump
from tiphys.local.apiserver.watches import Renderer

_NAME = {"name": "Name", "type": "string", "format": "name", "description": "", "priority": 0}


def wants_table(request: web.Request) -> bool:
    accepted = request.headers.get("Accept", "").replace(" ", "").split(",")
    return any("as=Table" in item and "v=v1;" in f"{item};" for item in accepted)


def include_object(request: web.Request) -> str:
    """Return the `includeObject` query parameter, which is `None`, `Metadata` or `Object`.

    It determines how much of the object is included in each table row.
    """
    return request.query.get("includeObject", "Metadata")


def table(
    kind: Kind, records: Sequence[Record], meta: dict[str, Any], include: str = "Metadata", headings: bool = True
) -> dict[str, Any]:
    """Return a Table with one row per object."""
    definitions = [
        {
            "name": column.name,
            "type": column.type if column.type != "date" else "string",
            "format": "",
            "description": "",
            "priority": 1 if column.wide else 0,
        }
        for column in kind.columns
    ]
    return {
        "kind": "Table",
        "apiVersion": "meta.k8s.io/v1",
        "metadata": meta,
        "columnDefinitions": [_NAME, *definitions] if headings else None,
        "rows": [_row(kind, record, include) for record in records],
    }


def event_renderer(request: web.Request, kind: Kind) -> Renderer:
    """Return a function that renders watch events as Tables. Only the first Table has column definitions."""
    include, first = include_object(request), True

    def render(record: Record) -> bytes:
        nonlocal first
        headings, first = first, False
        return dump(table(kind, [record], {"resourceVersion": str(record.version)}, include, headings))

    return render


def _row(kind: Kind, record: Record, include: str) -> dict[str, Any]:
    obj = record.obj
    row: dict[str, Any] = {"cells": [obj["metadata"]["name"], *(_cell(kind, column, obj) for column in kind.columns)]}
    if include == "Object":
        row["object"] = obj
    elif include == "Metadata":
        row["object"] = {
            "kind": "PartialObjectMetadata",
            "apiVersion": "meta.k8s.io/v1",
            "metadata": obj["metadata"],
        }
    return row


def _cell(kind: Kind, column: Column, obj: dict[str, Any]) -> Any:
    content = value(column.value, obj)
    if column.type == "date":
        return "" if kind.custom and content is None else age(content)
    if column.type == "integer":
        return (
            content
            if isinstance(content, int)
            else 0
            if content is None and not column.value.startswith(".spec")
            else content
        )
    if content is None and kind.plural == "poddisruptionbudgets":
        return "N/A"
    if content is None or content == "":
        return "<none>" if column.wide or column.value.startswith((".spec", ".status.podIP")) else ""
    return content if isinstance(content, str) else str(content)


def value(column: str, obj: dict[str, Any]) -> Any:
    """Return a column's value for `obj`. The column is a dotted path or the name of a function in this module."""
    if not column.startswith("."):
        return _FUNCTIONS[column](obj)
    current: Any = obj
    for step in column[1:].split("."):
        current = current.get(step) if isinstance(current, dict) else None
    return current


def age(timestamp: object) -> str:
    """Format the time since a timestamp as kubectl does, for example 12s, 5m3s, 4h10m or 3d2h."""
    try:
        since = datetime.fromisoformat(str(timestamp))
    except ValueError:
        return "<unknown>" if timestamp is None or timestamp == "" else "<invalid>"
    seconds = max(0, int((datetime.now(UTC) - since).total_seconds()))
    minutes, hours, days = seconds // 60, seconds // 3600, seconds // 86400
    if seconds < 120:
        return f"{seconds}s"
    if minutes < 10:
        return f"{minutes}m{seconds % 60}s" if seconds % 60 else f"{minutes}m"
    if hours < 3:
        return f"{minutes}m"
    if hours < 8:
        return f"{hours}h{minutes % 60}m" if minutes % 60 else f"{hours}h"
    if hours < 48:
        return f"{hours}h"
    if days < 8:
        return f"{days}d{hours % 24}h" if hours % 24 else f"{days}d"
    return f"{days}d" if days < 730 else f"{days // 365}y"


def _statuses(obj: dict[str, Any], field: str = "containerStatuses") -> list[dict[str, Any]]:
    return (obj.get("status") or {}).get(field) or []


def _pod_ready(obj: dict[str, Any]) -> str:
    ready = sum(1 for status in _statuses(obj) if status.get("ready"))
    return f"{ready}/{len(obj['spec'].get('containers') or [])}"


def _pod_status(obj: dict[str, Any]) -> str:
    """Return the STATUS column of a pod, derived from its phase, container states and deletion timestamp."""
    status = obj.get("status") or {}
    state = status.get("reason") or status.get("phase") or "Unknown"
    init_status = _init_status(obj)
    if init_status:
        state = init_status
    else:
        for container in reversed(_statuses(obj)):
            state = _container_reason(container) or state
    if obj["metadata"].get("deletionTimestamp"):
        return "Unknown" if status.get("reason") == "NodeLost" else "Terminating"
    return str(state)


def _init_status(obj: dict[str, Any]) -> str:
    statuses = _statuses(obj, "initContainerStatuses")
    for index, container in enumerate(statuses):
        state = container.get("state") or {}
        if (state.get("terminated") or {}).get("exitCode") == 0 and state.get("terminated"):
            continue
        reason = _container_reason(container)
        if reason and reason != "PodInitializing":
            return f"Init:{reason}"
        return f"Init:{index}/{len(statuses)}"
    return ""


def _container_reason(container: dict[str, Any]) -> str:
    state = container.get("state") or {}
    waiting, terminated = state.get("waiting") or {}, state.get("terminated") or {}
    if waiting.get("reason"):
        return str(waiting["reason"])
    if terminated:
        if terminated.get("reason"):
            return str(terminated["reason"])
        return (
            f"Signal:{terminated['signal']}"
            if terminated.get("signal")
            else f"ExitCode:{terminated.get('exitCode', 0)}"
        )
    return ""


def _pod_restarts(obj: dict[str, Any]) -> str:
    count = sum(int(status.get("restartCount") or 0) for status in _statuses(obj))
    end_times = [
        ((status.get("lastState") or {}).get("terminated") or {}).get("finishedAt") for status in _statuses(obj)
    ]
    last = max((end_time for end_time in end_times if end_time), default=None)
    return f"{count} ({age(last)} ago)" if count and last else str(count)


def _pod_gates(obj: dict[str, Any]) -> str:
    gates = [gate["conditionType"] for gate in obj["spec"].get("readinessGates") or []]
    satisfied = sum(condition(obj, gate).get("status") == "True" for gate in gates)
    return f"{satisfied}/{len(gates)}" if gates else "<none>"


def _node_status(obj: dict[str, Any]) -> str:
    ready = condition(obj, "Ready").get("status")
    state = {"True": "Ready", None: "Unknown"}.get(ready, "NotReady")
    return f"{state},SchedulingDisabled" if (obj.get("spec") or {}).get("unschedulable") else state


def _node_roles(obj: dict[str, Any]) -> str:
    prefix = "node-role.kubernetes.io/"
    labels = obj["metadata"].get("labels") or {}
    return ",".join(sorted(key[len(prefix) :] for key in labels if key.startswith(prefix))) or "<none>"


def _node_address(obj: dict[str, Any]) -> str:
    addresses = (obj.get("status") or {}).get("addresses") or []
    return next((item["address"] for item in addresses if item.get("type") == "InternalIP"), "<none>")


def _service_ports(obj: dict[str, Any]) -> str:
    ports = (obj.get("spec") or {}).get("ports") or []
    return ",".join(f"{port['port']}/{port.get('protocol', 'TCP')}" for port in ports) or "<none>"


def _selector(obj: dict[str, Any]) -> str:
    selector = (obj.get("spec") or {}).get("selector")
    if isinstance(selector, dict) and not {"matchLabels", "matchExpressions"} & set(selector):
        selector = {"matchLabels": selector}
    return selector_text(selector) or "<none>"


def _endpoint_addresses(obj: dict[str, Any]) -> str:
    addresses = [
        f"{address['ip']}:{port['port']}"
        for subset in obj.get("subsets") or []
        for address in subset.get("addresses") or []
        for port in subset.get("ports") or []
    ]
    suffix = f" + {len(addresses) - 3} more..." if len(addresses) > 3 else ""
    return ",".join(addresses[:3]) + suffix if addresses else "<none>"


def _data_count(obj: dict[str, Any]) -> int:
    return len(obj.get("data") or {}) + len(obj.get("binaryData") or {})


def _event_seen(obj: dict[str, Any]) -> Any:
    return obj.get("lastTimestamp") or obj.get("eventTime") or obj["metadata"].get("creationTimestamp")


def _event_object(obj: dict[str, Any]) -> str:
    involved_object = obj.get("involvedObject") or {}
    return f"{str(involved_object.get('kind', '')).lower()}/{involved_object.get('name', '')}"


def _access_modes(obj: dict[str, Any]) -> str:
    abbreviations = {"ReadWriteOnce": "RWO", "ReadOnlyMany": "ROX", "ReadWriteMany": "RWX", "ReadWriteOncePod": "RWOP"}
    return ",".join(abbreviations.get(mode, mode) for mode in (obj.get("spec") or {}).get("accessModes") or [])


def _volume_claim(obj: dict[str, Any]) -> str:
    claim = (obj.get("spec") or {}).get("claimRef") or {}
    return f"{claim.get('namespace')}/{claim.get('name')}" if claim else ""


def _replicas_ready(obj: dict[str, Any]) -> str:
    return f"{(obj.get('status') or {}).get('readyReplicas') or 0}/{obj['spec'].get('replicas', 0)}"


def _containers(obj: dict[str, Any]) -> list[dict[str, Any]]:
    return ((obj["spec"].get("template") or {}).get("spec") or {}).get("containers") or []


def _container_names(obj: dict[str, Any]) -> str:
    return ",".join(container["name"] for container in _containers(obj))


def _images(obj: dict[str, Any]) -> str:
    return ",".join(container["image"] for container in _containers(obj))


def _cron_schedules(obj: dict[str, Any]) -> str:
    return ",".join((obj.get("spec") or {}).get("schedules") or [])


def _cron_suspend(obj: dict[str, Any]) -> str:
    return str(bool((obj.get("spec") or {}).get("suspend"))).lower()


_FUNCTIONS: dict[str, Callable[[dict[str, Any]], Any]] = {
    "pod_ready": _pod_ready,
    "pod_status": _pod_status,
    "pod_restarts": _pod_restarts,
    "pod_gates": _pod_gates,
    "node_status": _node_status,
    "node_roles": _node_roles,
    "node_address": _node_address,
    "service_ports": _service_ports,
    "selector": _selector,
    "endpoint_addresses": _endpoint_addresses,
    "data_count": _data_count,
    "event_seen": _event_seen,
    "event_object": _event_object,
    "access_modes": _access_modes,
    "volume_claim": _volume_claim,
    "replicas_ready": _replicas_ready,
    "container_names": _container_names,
    "images": _images,
    "cron_schedules": _cron_schedules,
    "cron_suspend": _cron_suspend,
}
