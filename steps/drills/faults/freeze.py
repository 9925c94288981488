"""The `freeze` fault, which suspends the primary's mysqld with SIGSTOP and later resumes it with SIGCONT.

The kernel ignores a SIGSTOP sent to PID 1 from inside its container. This fault therefore works only if mysqld has
another PID, as it does on the local platform and in pods that share a process namespace. The liveness probe of Oracle's
operator (9.1.0-2.2.2, cluster_objects.py) restarts an unresponsive server after 150 s, which exceeds the maximum
duration of this fault.
"""

import math
import shlex
from typing import Any

from steps.clients.mysql.connection import query
from steps.cluster.state.topology import Topology
from steps.core.errors import StepError
from steps.drills.faults.evidence import Evidence, FaultTarget, Proof, ServerProcess, unresponsive_since
from steps.drills.faults.fault import Fault, FaultContext
from steps.drills.faults.samples import pod_sample

STOPPED = "T"
"""State of a stopped process in `/proc/PID/stat`."""
GONE = "gone"
"""Output of the shell scripts if the process has exited."""

# Strip the process name from /proc/PID/stat before splitting the fields, because the name may contain spaces.
# After the process name in /proc/PID/stat, the first field is the state and the 20th is the start time.
_READ_STAT = 'look() { read -r line < "/proc/$1/stat" || return 1; set -- ${line##*) }; state=$1 started=${20}; }\n'
_IDENTIFY = _READ_STAT + 'pid=$(cat %s) && look "$pid" && echo "$pid $started"'
_SIGNAL = (
    _READ_STAT
    + """look %(pid)d 2>/dev/null && [ "$started" = %(started)d ] || { echo gone; exit 0; }
before=$state
kill -%(signal)s %(pid)d || exit 1
%(then)s
for turn in 1 2 3 4 5 6 7 8 9 10 11 12 13 14 15 16 17 18 19 20; do
  look %(pid)d 2>/dev/null && [ "$started" = %(started)d ] || { echo gone; exit 0; }
  [ "$state" %(until)s T ] && break
  sleep 0.1
done
echo "$before $state"
"""
)
_STATE = (
    _READ_STAT
    + """look %(pid)d 2>/dev/null && [ "$started" = %(started)d ] || { echo gone; exit 0; }
echo "$state"
"""
)
_TIMER = """(
trap '' HUP
left=%(seconds)d
while sleep 1 && look %(pid)d && [ "$started" = %(started)d ] && [ "$state" = T ]; do
  left=$((left - 1))
  [ "$left" -gt 0 ] || kill -CONT %(pid)d
done
) </dev/null >/dev/null 2>&1 &"""
"""Resumes the process from inside its container, because the drill can do that only through the API server.

It ends once the process runs again, so that it cannot shorten the freeze of a later drill.
"""
_EXEC_TIMEOUT = 15.0
"""Timeout for a command in the container."""
TIMER_MARGIN_SECONDS = 10
"""Time after `hold-seconds` in which the drill can resume mysqld itself, and so knows when the fault has ended."""


class Freeze(Fault):
    """Simulates a hung primary by suspending mysqld and resuming it later."""

    name = "freeze"
    event = "the primary's mysqld was frozen"
    has_duration = True

    def process(self, context: FaultContext, topology: Topology) -> ServerProcess | None:
        """Identify the mysqld process from its PID file."""
        primary = topology.primary
        assert primary is not None
        with primary.session(context.cluster.credentials) as connection:
            pid_file = str(query(connection, "SELECT @@pid_file")[0][0])
        pid, started = _run(context, primary.pod, _IDENTIFY % shlex.quote(pid_file)).split()
        return ServerProcess(int(pid), int(started))

    def target_preconditions(self, target: FaultTarget) -> list[str]:
        """Refuse if mysqld is PID 1 in its container, because it cannot be suspended then."""
        if target.process is None or target.process.pid != 1:
            return []
        return [
            (
                f"mysqld is PID 1 in container mysql of {target.pod}, and the kernel ignores a SIGSTOP sent to PID 1 "
                "from inside the container. Use fault=crash, or share the pods' process namespace: set "
                "spec.podSpec.shareProcessNamespace: true on a new InnoDBCluster, or see docs/failover-drill.md for an "
                "existing one"
            )
        ]

    def describe(self, target: FaultTarget) -> str:
        return (
            f"suspend mysqld in container mysql of {target.pod} with kill -STOP, and resume it with kill -CONT "
            "after hold-seconds"
        )

    def inject(self, context: FaultContext, target: FaultTarget) -> str | None:
        """Suspend mysqld and verify that it is stopped."""
        assert target.process is not None
        timer_seconds = math.ceil(context.hold_seconds) + TIMER_MARGIN_SECONDS
        timer = _TIMER % {"pid": target.process.pid, "started": target.process.started, "seconds": timer_seconds}
        state = _run(context, target.pod, _signal_script(target.process, "STOP", then=timer)).split()
        if state[-1] != STOPPED:
            raise StepError(f"mysqld in {target.pod} did not stop: its state is {state[-1]}, expected {STOPPED}")
        return f"process {target.process.pid} (mysqld) of {target.pod} is in state {STOPPED} (stopped)"

    def proof(self, target: FaultTarget, evidence: Evidence) -> Proof | None:
        """Return proof of the fault once the process is stopped and the server no longer responds."""
        unresponsive_at = unresponsive_since(target, evidence)
        if not evidence.injector_evidence or unresponsive_at is None:
            return None
        # The freeze began at SIGSTOP or at the first failed sample, whichever is earlier. Samples can lag by a second.
        first, last = sorted((unresponsive_at, evidence.injector_evidence_at))
        return Proof(first, last, f"{evidence.injector_evidence} and no longer responds")

    def stop(self, context: FaultContext, target: FaultTarget) -> None:
        """Resume mysqld and verify that it is running."""
        assert target.process is not None
        _resume(context, target.pod, target.initial_pod.uid, target.initial_pod.container, target.process)

    def verify_ended(self, context: FaultContext, target: FaultTarget) -> str:
        """Verify that mysqld is running again or has exited."""
        assert target.process is not None
        process, pod = target.process, target.pod
        if not _is_same_container(context, pod, target.initial_pod.uid, target.initial_pod.container):
            return f"the frozen container of {pod} and its mysqld process no longer exist"
        state = _run(context, pod, _STATE % {"pid": process.pid, "started": process.started}).strip()
        if state == STOPPED:
            raise StepError(
                f"mysqld (process {process.pid}) in {pod} is still stopped (state {STOPPED}); delete the pod"
            )
        if state == GONE:
            return f"mysqld (process {process.pid}) in {pod} has exited"
        return f"mysqld (process {process.pid}) in {pod} is running again (state {state})"

    def undo(self, context: FaultContext, previous_state: dict[str, Any]) -> list[str]:
        """Resume the process recorded in the cluster lock. Do nothing if it has exited or is already running."""
        try:
            process = ServerProcess(int(previous_state["process"]["pid"]), int(previous_state["process"]["started"]))
            pod, uid, container = (str(previous_state[key]) for key in ("primary", "uid", "container"))
        except KeyError, TypeError, ValueError:
            return []  # The cluster lock records no frozen process, so there is nothing to resume.
        return _resume(context, pod, uid, container, process)


def _resume(context: FaultContext, pod: str, uid: str, container: str, process: ServerProcess) -> list[str]:
    """Resume a process and return the changes made. Do nothing if the process, container or pod no longer exists.

    Raises:
        StepError: The process is still suspended, or its state cannot be read.
    """
    if not _is_same_container(context, pod, uid, container):
        return []
    state = _run(context, pod, _signal_script(process, "CONT")).split()
    if state[-1] == STOPPED:
        raise StepError(f"mysqld (process {process.pid}) in {pod} is still stopped after SIGCONT; delete the pod")
    return [f"mysqld (process {process.pid}) in {pod} was resumed"] if state[0] == STOPPED else []


def _is_same_container(context: FaultContext, pod: str, uid: str, container: str) -> bool:
    """Return whether the pod still has the UID `uid` and the container ID `container`."""
    pod_object = context.cluster.kube.find("pods", pod)
    current = pod_sample(0.0, pod_object) if pod_object is not None else None
    return current is not None and current.uid == uid and current.container == container


def _signal_script(process: ServerProcess, signal: str, then: str = "") -> str:
    """Return a script that sends STOP or CONT, and prints the state before and after, or `gone` if there is none."""
    until = "=" if signal == "STOP" else "!="
    return _SIGNAL % {"pid": process.pid, "started": process.started, "signal": signal, "until": until, "then": then}


def _run(context: FaultContext, pod: str, script: str) -> str:
    completed = context.cluster.kube.execute(pod, "mysql", ["sh", "-c", script], timeout=_EXEC_TIMEOUT)
    if completed.exit_code or not completed.stdout.strip():
        error = completed.stderr[:300]
        raise StepError(f"A command in container mysql of {pod} failed with exit code {completed.exit_code}: {error}")
    return completed.stdout
