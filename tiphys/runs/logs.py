"""Reads the logs of a run's steps in start order, labelling each line with its step."""

import math
import threading
from collections.abc import Callable

from steps.clients.kube.api import Object
from steps.clients.kube.errors import NotFound
from steps.clients.kube.workflows import OVER, nodes_of
from steps.core.errors import StepError
from steps.core.polling import poll
from tiphys.argo.nodes import phase_of, pod_name, positions, step_name
from tiphys.clients.user import UserClient
from tiphys.errors import ToolError
from tiphys.runs.log_lines import without_executor

POLL_SECONDS = 0.5
GONE_SECONDS = 10.0
"""Seconds to wait for a missing pod. A workflow node can appear shortly before its pod is created."""

Write = Callable[[str, str], None]
"""Callback that receives a step name and one log line."""


def steps_with_pods(workflow: Object, only: str | None) -> list[tuple[str, str, bool]]:
    """Return (step name, pod name, has started) for each pod of a run, oldest first.

    Raises:
        ToolError: The run has ended and has no step named `only`.
    """
    all_nodes = nodes_of(workflow)
    order = positions(all_nodes)
    nodes = [node for node in all_nodes.values() if node.get("type") == "Pod"]
    nodes.sort(key=lambda node: (node.get("startedAt") or "9", order[node["id"]]))
    steps = [(step_name(workflow, node), node) for node in nodes]
    if only is not None:
        names = sorted({name for name, _ in steps})
        steps = [(name, node) for name, node in steps if only in (name, name.partition("(")[0])]
        if not steps and phase_of(workflow) in OVER:
            raise ToolError(f"no step {only} in this run; it has: {', '.join(names) or 'none'}")
    return [(name, pod_name(workflow, node), node.get("phase") != "Pending") for name, node in steps]


def print_logs(cluster: UserClient, name: str, only: str | None, write: Write) -> None:
    for step, pod, started in steps_with_pods(cluster.workflow(name), only):
        if started:
            _stream(cluster, step, pod, write, follow=False)


def follow_logs(cluster: UserClient, name: str, only: str | None, write: Write) -> None:
    """Stream the logs until the run ends. Lines from parallel steps are interleaved."""
    streams: dict[str, threading.Thread] = {}
    lock = threading.Lock()

    def locked(step: str, line: str) -> None:
        with lock:
            write(step, line)

    for _ in poll(math.inf, interval=POLL_SECONDS):
        workflow = cluster.workflow(name)
        for step, pod, started in steps_with_pods(workflow, only):
            if started and pod not in streams:
                arguments = (cluster, step, pod, locked)
                thread = threading.Thread(target=_stream, args=arguments, kwargs={"follow": True}, daemon=True)
                streams[pod] = thread
                thread.start()
        if phase_of(workflow) in OVER:
            break
    for thread in streams.values():
        thread.join(timeout=GONE_SECONDS)


def _stream(cluster: UserClient, step: str, pod: str, write: Write, *, follow: bool) -> None:
    written = 0
    for _ in poll(GONE_SECONDS if follow else 0, interval=POLL_SECONDS):
        try:
            for number, line in enumerate(without_executor(cluster.pod_log(pod, follow=follow))):
                if number >= written:
                    write(step, line)
                    written += 1
            return
        except NotFound:
            reason = f"(no log: pod {pod} was deleted)"
        except (StepError, OSError) as error:
            # The container has not started, or the connection broke. The retry skips the lines already printed.
            reason = f"(no log: {error})"
        except Exception as error:  # urllib3 errors do not derive from OSError
            reason = f"(the log stream was interrupted: {error})"
    write(step, reason)
