"""Restarts the process of a permanent run when its keys or settings change.

A container's variables keep their values when their Secret changes. The process restarts within its pod, because a
new pod would use up one of the run's three retries, and a new run would wait for the schedule.
"""

import math
import os
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from functools import cache

from steps.backups import encryption
from steps.backups.key_policy import USED_VARIABLE
from steps.clients.kube.variables import VariableSources
from steps.clients.s3 import settings
from steps.clients.s3.retry import is_key_rejected
from steps.core.errors import BadParameters, StepError
from steps.core.log import log
from steps.core.own_pod import own_pod
from steps.core.polling import now, poll
from steps.core.termination import stop_on_sigterm
from steps.core.threads import start_daemon

_CHECK_SECONDS = 10.0
_REJECTED_SECONDS = 120.0
"""Time for which a rejected S3 key is retried. A Secret and its server never change at exactly the same time."""
_PARSERS: dict[Callable[[dict[str, str]], object], list[str]] = {
    settings.Settings.read: [each.name for each in settings.VARIABLES],
    encryption.Keyring.read: list(encryption.VARIABLES),
}


class KeyWatch:
    """Asks a step to stop after SIGTERM or a change, and restarts it after a change. Outside a pod, it sees none."""

    def __init__(self) -> None:
        pod = own_pod()
        self._sources = VariableSources(pod, _warn_once, ignored=[USED_VARIABLE]) if pod else None
        self._terminated = stop_on_sigterm()
        self._variables: dict[str, str] = {}
        self._changed: list[str] = []

    def run[Result](self, work: Callable[[], Result]) -> Result:
        """Call `work`, which must raise a StepError soon after there is a `reason_to_stop`."""
        if self._sources is None:
            return work()
        start_daemon(self._watch)
        deadline = math.inf
        while True:
            started = now()
            try:
                return work()
            except StepError as error:
                self.restart_if_changed()
                is_new_failure = deadline == math.inf or now() - started > _REJECTED_SECONDS
                if is_new_failure:
                    deadline = now() + _REJECTED_SECONDS
                if self._terminated() or not is_key_rejected(error) or now() >= deadline:
                    raise
                _warn_once(str(error))
            time.sleep(_CHECK_SECONDS)

    def add_secret(self, name: str | None) -> None:
        """Also watch the Secret of another bucket. Call this before reading it."""
        if self._sources and name:
            self._sources.add_secret(name)

    def reason_to_stop(self) -> str:
        return self._terminated() or ("the keys or settings have changed" if self._changed else "")

    def restart_if_changed(self) -> None:
        """Look for a change now, and do not return if there is one. No cleanup runs."""
        self._check()
        if self._changed and not self._terminated():
            log("step-restarted", changed=self._changed)
            removed = {name for name, value in self._variables.items() if not value}
            environment = {name: value for name, value in (os.environ | self._variables).items() if name not in removed}
            os.execve(sys.executable, [sys.executable, *sys.orig_argv[1:]], environment | _used_key())

    def _watch(self) -> None:
        for _ in poll(math.inf, _CHECK_SECONDS):
            self._check()

    def _check(self) -> None:
        if self._sources and not self._terminated():
            self._variables = _without_invalid(self._sources.changed_variables())
            # A step that has begun to stop must restart, even if the change was undone.
            self._changed = [*self._variables, *self._sources.changed_secrets()] or self._changed


def _used_key() -> dict[str, str]:
    """Return the record of this process's key, because its pod can be older than the record in Kubernetes."""
    with suppress(StepError):
        if keyring := encryption.Keyring.read(os.environ):
            return {USED_VARIABLE: keyring.current.fingerprint}
    return {}


def _without_invalid(changes: dict[str, str]) -> dict[str, str]:
    environment = os.environ | changes
    for parse, names in _PARSERS.items():
        try:
            parse({name: environment.get(name, "") for name in names})
        except BadParameters as error:
            _warn_once(f"The step keeps its earlier values. {error}")
            changes = {name: value for name, value in changes.items() if name not in names}
    return changes


@cache
def _warn_once(message: str) -> None:
    log("warning-given", message=message)
