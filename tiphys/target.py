"""Makes each command that can change a cluster name that cluster first, so that a wrong kubeconfig is noticed."""

import copy
from contextlib import suppress
from typing import Any

import click

lazy from tiphys.clients.user import address
lazy from tiphys.local.process.settings import default_home

_RUNS = {"submit", "trigger", "import", "resume", "stop", "terminate", "undelivered", "notify test"}
ON_CLUSTER = _RUNS | {"doctor", "install", "uninstall", "backups keep", "backups release"}
ON_PLATFORM = {"demo", "up", "down"}


def naming_target(command: click.Command, name: str) -> click.Command:
    """Return a copy of the command `name` that first prints its target on stderr, if it can change something."""

    def run(**options: Any) -> Any:
        verb = "Checking" if name == "doctor" else "Using"
        with suppress(Exception):  # The command itself rejects a kubeconfig or a namespace that cannot be used.
            click.echo(f"{verb} {_target(name, options)}", err=True)
        return command.callback(**options) if command.callback else None

    named = copy.copy(command)
    if isinstance(named, click.Group):
        named.commands = {key: naming_target(child, f"{name} {key}") for key, child in named.commands.items()}
    elif name in ON_CLUSTER | ON_PLATFORM:
        named.callback = run
    return named


def _target(name: str, options: dict[str, Any]) -> str:

    if name in ON_PLATFORM:
        return f"local platform {default_home()}"
    where = address(options["kubeconfig"], options["namespace"], options["context"])
    context, namespace = where.context_and_namespace()
    cluster = f"local platform {where.platform.home}" if where.platform else f"context {context}"
    parts = [cluster, f"namespace {namespace}"]
    if url := options.get("url"):  # The webhook of `trigger` may belong to another cluster.
        without_credentials = url.rpartition("@")[2]
        parts.append(f"webhook {without_credentials}")
    return ", ".join(parts)
