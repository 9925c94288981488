"""The container that runs mysqld in a server pod, and how it last exited."""

from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.pods import container_statuses
from steps.core.text import counted

SERVER_CONTAINER = "mysql"
INIT_CONTAINER = "initmysql"
"""Its entrypoint runs mysqld to check the settings, so an invalid setting fails this container first."""


def last_failure(pod: Object) -> str:
    """Describe the last exit of a pod's mysqld if it was a failure. Otherwise return an empty string."""
    if not (code := _exit_code(pod)):
        return ""
    restarts = int(server_status(pod).get("restartCount") or 0)
    return f"its mysqld exited with code {code} and was restarted {counted(restarts, 'time')}"


def crash_count(pod: Object, container: str = SERVER_CONTAINER) -> int:
    """Return how many times a pod's mysqld has exited. Return 0 unless the last exit was a failure."""
    server = server_status(pod, container)
    has_ended = bool((server.get("state") or {}).get("terminated"))
    return int(server.get("restartCount") or 0) + has_ended if _exit_code(pod, container) else 0


def is_running(pod: Object, container: str = SERVER_CONTAINER) -> bool:
    return "running" in (server_status(pod, container).get("state") or {})


def was_oom_killed(pod: Object) -> bool:
    return _last_exit(pod).get("reason") == "OOMKilled"


def was_killed(pod: Object) -> bool:
    """Return whether mysqld was last ended from outside, by SIGKILL or SIGTERM."""
    return was_oom_killed(pod) or _exit_code(pod) in (137, 143)


def _exit_code(pod: Object, container: str = SERVER_CONTAINER) -> int:
    return int(_last_exit(pod, container).get("exitCode") or 0)


def _last_exit(pod: Object, container: str = SERVER_CONTAINER) -> Object:
    server = server_status(pod, container)
    terminations = [(server.get(key) or {}).get("terminated") or {} for key in ("state", "lastState")]
    return next((termination for termination in terminations if termination), {})


def server_status(pod: Object, container: str = SERVER_CONTAINER) -> dict[str, Any]:
    entries = container_statuses(pod.get("status") or {})
    return next((entry for entry in entries if entry.get("name") == container), {})
