"""Idempotency keys: the run that a key names, and the one request to which that run belongs."""

import re
import sys
from collections.abc import Mapping
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden, NotFound, Unreachable
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import name_of
from steps.clients.kube.workflows import arguments_of, template_of
from steps.cluster.model.labels import TRIGGER_LABEL
from steps.core.polling import poll
from tiphys.clients.user import UserClient, safe
from tiphys.errors import ToolError
from tiphys.runs.undelivered import other_request

CONFLICT_SECONDS = 10.0
"""Time in which the dead letter of a reused key appears. The Sensor first retries the request for a few seconds."""


def normalize_key(typed: str) -> str:
    """Return a key as it appears in the name of its run. The Sensors' Lua code does the same."""
    unquoted = re.sub(r'"([^"]*)"\Z', r"\1", typed)
    return re.sub("[_.]", "-", unquoted.lower())


def resolve_name(cluster: UserClient, typed: str) -> str:
    """Return the name of a run whose key may be written as it was sent."""
    # Kubernetes allows dots in a name, so a run that was not started by an event may have them.
    is_exact = "." in typed and find_run(cluster, typed) is not None
    return typed if is_exact else normalize_key(typed)


def find_run(cluster: UserClient, name: str) -> Object | None:
    """Return a run, or None if it does not exist or the user may not read it."""
    with suppress(NotFound, Forbidden):
        return cluster.get("workflows", safe(name, "run"))
    return None


def require_same_request(run: Object, template: str, values: Mapping[str, str], defaults: Mapping[str, str]) -> None:
    """Raise ToolError unless `run` is the result of a request for `template` with the normalized `values`."""
    actual = {**defaults, **arguments_of(run), "runbook": template_of(run)}
    requested = {**defaults, **values, "runbook": template}
    differences = [
        f"{name} is {actual.get(name, '')!r}, not {value!r}"
        for name, value in requested.items()
        if actual.get(name) != value
    ]
    if differences:
        raise ToolError(
            f"this request started nothing, because its key belongs to another one: in the run "
            f"{name_of(run)}, {'; '.join(differences)}. Send it again with a new --key"
        )


def require_one_request(cluster: UserClient, run: Object, seconds: float) -> None:
    """Raise ToolError if a different request has used the key of `run`, whose result may then not be the caller's.

    Args:
        seconds: Time to wait for the dead letter of such a request, if a request with a key can have started the run.
    """
    name, undelivered = name_of(run), f"tiphys undelivered -n {cluster.namespace}"
    if not name.startswith(f"{template_of(run)}-"):
        return
    may_have_key = (Meta(run).labels).get(TRIGGER_LABEL) in ("webhook", "github")
    try:
        for _ in poll(seconds if may_have_key else 0.0, interval=1):
            if letter := other_request(cluster, run):
                raise ToolError(
                    f"the key of {name} was used for two different requests, and that of {letter.since} started "
                    f"nothing. `{undelivered}` shows it; send it again with a new key. To follow the existing run "
                    f"instead, first run `{undelivered} --forget {letter.name}`"
                )
    except (Forbidden, Unreachable) as error:
        if may_have_key:
            print(f"Warning: {name} may belong to an earlier request with its key: {error}", file=sys.stderr)
