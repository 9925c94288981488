"""The container that runs mysqld in a server pod, and how it last exited."""

from __future__ import annotations

from typing import Any

from steps.clients.kube.api import Object
from steps.core.text import counted

SERVER_CONTAINER = "mysql"


def last_failure(pod: Object) -> str:
    """Describe the last exit of a pod's mysqld if it was a failure. Otherwise return an empty string."""
    if not (code := _exit_code(pod)):
        return ""
    restarts = int(server_status(pod).get("restartCount") or 0)
    return f"its mysqld exited with code {code} and was restarted {counted(restarts, 'time')}"


def crash_count(pod: Object) -> int:
    """Return how many times a pod's mysqld has exited. Return 0 unless the last exit was a failure."""
    server = server_status(pod)
    has_ended = bool((server.get("state") or {}).get("terminated"))
    return int(server.get("restartCount") or 0) + has_ended if _exit_code(pod) else 0


def was_oom_killed(pod: Object) -> bool:
    return _last_exit(pod).get("reason") == "OOMKilled"


def _exit_code(pod: Object) -> int:
    return int(_last_exit(pod).get("exitCode") or 0)


def _last_exit(pod: Object) -> Object:
    server = server_status(pod)
    terminations = [(server.get(key) or {}).get("terminated") or {} for key in ("state", "lastState")]
    return next((termination for termination in terminations if termination), {})


def server_status(pod: Object) -> dict[str, Any]:
    entries: list[dict[str, Any]] = (pod.get("status") or {}).get("containerStatuses") or []
    return next((entry for entry in entries if entry.get("name") == SERVER_CONTAINER), {})
