"""The setup of a server by the operator's sidecar, and why it fails.

The sidecar sets up a server that has no cluster metadata, and then gives its pod the condition `configured`. It exits
at the first error (`bootstrap` in sidecar_main.py, 26.10.0-2.3.2).
"""

import re
from collections.abc import Iterable
from dataclasses import dataclass

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from steps.clients.kube.pods import has_condition, is_terminating, name_of
from steps.clients.mysql.error_numbers import CANNOT_CONNECT, LOGIN_DENIED, READ_ONLY, UNKNOWN_HOST
from steps.cluster.model.client import Kube
from steps.cluster.model.operator.names import CONFIGURED_CONDITION
from steps.cluster.model.operator.server_container import crash_count, is_running
from steps.cluster.model.operator.version import SIDECAR
from steps.core.errors import StepError
from steps.core.polling import now

CRASH_LOOP_EXITS = 3
"""Exits after which a setup counts as failing. A clone through `spec.initDB` can cause one."""

SETTLE_SECONDS = 20.0
"""How long a failure must be visible. The log can be that of a new run before the pod's status shows that run."""

_CAUSES = {
    READ_ONLY: "the server is read-only and has no cluster metadata",
    LOGIN_DENIED: "a server denies its login",
    CANNOT_CONNECT: "it cannot connect to the source in spec.initDB",
    UNKNOWN_HOST: "the host in spec.initDB is unknown",
}
"""Findings are sent to chat, so they have these texts instead of a line of the log."""

_ERROR_NUMBER = re.compile(r"(?:MySQL|Shell) Error \((\d+)\)")
_LOG_LINES = 30


@dataclass(frozen=True)
class SetupFailure:
    """A sidecar that keeps exiting.

    Attributes:
        error_number: MySQL's last error in the log of the failed run, or 0.
        is_retrying: Whether the sidecar is running again. A clone can succeed after hours.
    """

    pod: str
    namespace: str
    error_number: int
    is_retrying: bool

    @property
    def is_read_only(self) -> bool:
        """Whether the server is as the deletion of a cluster leaves it."""
        return self.error_number == READ_ONLY

    def __str__(self) -> str:
        cause = f", because {_CAUSES[self.error_number]}" if self.error_number in _CAUSES else ""
        error = f" with MySQL error {self.error_number}" if self.error_number else ""
        command = f"kubectl logs {self.pod} -c {SIDECAR} --previous -n {self.namespace}"
        return f"the sidecar of {self.pod} keeps exiting{error}{cause} (see {command})"


class SetupWatch:
    """Looks for failing sidecars while a step waits for servers."""

    def __init__(self, kube: Kube) -> None:
        self._kube = kube
        self._since: dict[SetupFailure, float] = {}

    def lasting_failure(self, pods: Iterable[Object]) -> SetupFailure | None:
        """Return a failure that waiting does not end. A run that waits for a server on an old volume cures that one."""
        failures = [each for each in setup_failures(self._kube, pods) if not (each.is_read_only or each.is_retrying)]
        self._since = {each: self._since.get(each, now()) for each in failures}
        return next((each for each, since in self._since.items() if now() - since >= SETTLE_SECONDS), None)


def is_configured(pod: Object) -> bool:
    return has_condition(pod, CONFIGURED_CONDITION)


def setup_failures(kube: Kube, pods: Iterable[Object], exits: int = CRASH_LOOP_EXITS) -> list[SetupFailure]:
    """Return the unfinished setups that have failed `exits` times. Omit those whose log cannot be fetched."""
    unfinished = [pod for pod in pods if not (is_configured(pod) or is_terminating(pod))]
    failures = [_read_failure(kube, pod) for pod in unfinished if crash_count(pod, SIDECAR) >= exits]
    return list(filter(None, failures))


def _read_failure(kube: Kube, pod: Object) -> SetupFailure | None:
    is_retrying = is_running(pod, SIDECAR)
    try:
        text = kube.log(name_of(pod), SIDECAR, lines=_LOG_LINES, previous=is_retrying)
    except Forbidden:
        text = ""
    except StepError:
        return None
    numbers = _ERROR_NUMBER.findall(text)
    return SetupFailure(name_of(pod), kube.namespace, int(numbers[-1]) if numbers else 0, is_retrying)
