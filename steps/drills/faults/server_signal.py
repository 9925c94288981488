"""Sends signals to a member's mysqld from inside its container."""

from __future__ import annotations

import shlex

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.core.errors import StepError
from steps.drills.faults.evidence import Target
from steps.drills.faults.fault import FaultContext

KILL = 'if [ "$pid" = 1 ]; then kill -6 1; else kill -9 "$pid"; fi'
"""Shell command that immediately kills the mysqld process whose ID is in `$pid`.

The kernel ignores a SIGKILL sent to PID 1 from inside its container. In that case the command sends SIGABRT, which
mysqld handles by exiting as it does after a crash.
"""


def pid_file(context: FaultContext, target: Target) -> str:
    """Query a server for the path of its pid file."""
    with session(target.initial_pod.address, SERVER_PORT, context.credentials, what=target.pod) as connection:
        return str(query(connection, "SELECT @@pid_file")[0][0])


def signal_server(context: FaultContext, target: Target, script: str, *, file: str = "") -> None:
    """Run a shell command in a member's container, with the process ID of mysqld in `$pid`.

    Args:
        file: Path of the PID file. If empty, the server is queried for it.

    Raises:
        StepError: The command failed.
    """
    command = ["sh", "-c", f"pid=$(cat {shlex.quote(file or pid_file(context, target))}) && {script}"]
    completed = context.kube.execute(target.pod, "mysql", command, timeout=10.0)
    if completed.exit_code:
        raise StepError(
            f"The kill command in {target.pod} failed with exit code {completed.exit_code}: {completed.stderr[:300]}"
        )
