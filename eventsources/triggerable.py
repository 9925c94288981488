"""The runbooks and parameters that external callers may use. EventSources and Sensors share this list.

Names, order and defaults come from the WorkflowTemplates. Types and patterns come from the step options.
"""

from __future__ import annotations

import dataclasses
import functools
import importlib
import pkgutil
from dataclasses import dataclass
from typing import Any

from hera.workflows import WorkflowTemplate

import workflows
from steps.cli import template_options
from steps.game_day.options import NAMES_ONLY
from steps.parameters import OBJECT_NAME, Parameter, Text
from steps.prune_backups.retention import RetentionRules

INTERNAL_LABEL = "tiphys.dev/internal"
"""Label (value "true") on WorkflowTemplates that external callers may not start."""

MANUAL_ONLY = frozenset({"rebuild-member", "undo-transaction"})
"""Runbooks that destroy data and can only be started manually. Unlike internal templates, they appear in listings."""

TARGETS = ("cluster", "namespace", "backup")
"""Parameters that an event must always set, even if the template has a default for them."""

BRAKES = frozenset({"abort-no-quorum-seconds", "abort-no-primary-seconds", "abort-write-downtime-seconds"})
"""Parameters that set the thresholds for aborting a drill. Only a manual run may change them."""

APPLICATION = frozenset({"app-url", "app-verify-tls"})
"""Parameters for the HTTP requests that a drill sends to the application.

External callers may not set them, because they would give access to any address that step pods can reach.
"""

LOSSES = frozenset({"delete-emptydir-data", "force", "empty-dir", "unmanaged"})
"""Parameters that allow data or pods to be lost in a node drain."""

WITHHELD: dict[str, frozenset[str]] = {
    # With these `backup` parameters, a webhook caller could create an empty backup or back up a diverged member.
    # An empty or diverged backup would then be the newest, so `latest` would select it and pruning would keep it.
    "backup": frozenset({"include", "exclude", "allow-diverged"}),
    # `mycnf` accepts any server option, including options that write arbitrary files or disable authentication.
    # A caller that can start drills must not also be able to change the cluster's drill, approval or backup settings.
    "deploy-cluster": frozenset({"mycnf", "environment", "drills", "backups", "binlogs"}),
    # Stopping a whole cluster is allowed only in a manually submitted run.
    "failover-drill": BRAKES | APPLICATION | {"allow-outage"},
    # Only a manual run may stop a whole cluster. The `drills` parameter is restricted separately, in `NARROWED`.
    "game-day": frozenset({"allow-outage"}),
    # The MySQL operator's namespace is the same for every run, so webhook callers have no reason to set it.
    "incident-report": frozenset({"operator-namespace"}),
    # Webhook callers may not set `replace`, because it moves a schema's tables aside.
    "load-sample-data": frozenset({"replace"}),
    # Only a manual run may allow data loss or drain a node that does not host a member.
    "node-drain-drill": BRAKES | APPLICATION | {"node", "target", *LOSSES},
    # A webhook caller can prune with the cluster's configured retention rules, but cannot override them or adopt data.
    "prune-backups": frozenset({*RetentionRules.names(), "adopt"}),
    # Webhook callers may not set `replace`, because it overwrites live tables with the recovered ones.
    "recover-table": frozenset({"replace"}),
    # Webhook callers may not set `replace`, because it overwrites existing tables with the restored ones.
    # Webhook callers may not set `like`, because it starts pods with another cluster's service account and Secrets.
    # `restore` can create a cluster, so the restrictions on `deploy-cluster` parameters apply to it too.
    # Webhook callers may not set `abandon`, because it lets the next backup copy partly restored data.
    "restore": frozenset({"replace", "abandon", "like", "mycnf", "environment", "drills", "backups", "binlogs"}),
    # Webhook callers may not set `allow-outage`, because it overrides a safety check.
    "scale-cluster": frozenset({"allow-outage"}),
    "rolling-restart": APPLICATION | {"allow-outage"},
    # `settings` accepts any server option, so webhook callers may only reapply the stored configuration.
    "set-config": frozenset({"settings", "allow-outage"}),
    # Only a manual run may set `accept`, which allows a topology change that makes some application writes fail.
    "set-topology": frozenset({"accept"}),
    "switch-primary": APPLICATION,
    # Only a manual run may accept an irreversible change, such as a new release series or a downgrade.
    # Only a manual run may skip the pre-upgrade backup, or confirm that GitOps will not revert the upgrade.
    "upgrade-cluster": frozenset({"accept", "backup-max-age", "allow-outage", "sync-paused"}),
}
"""Parameters that only manual runs may set, by template. Webhook runs use their defaults."""

NARROWED: dict[str, dict[str, Text]] = {
    # Allow drill names but no per-drill parameters, which could select a node or permit data loss or an outage.
    "game-day": {"drills": NAMES_ONLY},
    # Allow a backup name but not an s3:// URL, which could point to any bucket.
    # A restore runs the dump's SQL as MySQL root, so a URL would give root access to anyone with the webhook token.
    "restore": {"backup": Text("a backup name", OBJECT_NAME.alphabet, 63, OBJECT_NAME.first, OBJECT_NAME.last)},
}
"""Parameters that accept fewer values from a webhook than in a manual run, by template."""


@dataclass(frozen=True)
class Runbook:
    """A WorkflowTemplate that external callers may start.

    Attributes:
        name: Name of both the WorkflowTemplate and its endpoint.
        parameters: Allowed parameters, in the order of the template's ``spec.arguments.parameters``.
    """

    name: str
    parameters: tuple[Parameter, ...]


@functools.cache
def triggerable() -> tuple[Runbook, ...]:
    """Return the runbooks that external callers may start, sorted by name."""
    runbooks = []
    for module in pkgutil.iter_modules(workflows.__path__):
        build = getattr(importlib.import_module(f"workflows.{module.name}"), "build", None)
        template = build() if build else None
        if isinstance(template, WorkflowTemplate):
            manifest = template.to_dict()
            is_internal = (manifest["metadata"].get("labels") or {}).get(INTERNAL_LABEL) == "true"
            if not is_internal and manifest["metadata"]["name"] not in MANUAL_ONLY:
                runbooks.append(runbook_of(manifest))
    return tuple(sorted(runbooks, key=lambda runbook: runbook.name))


def runbook_of(template: dict[str, Any]) -> Runbook:
    """Return the runbook for a WorkflowTemplate manifest, with only the parameters that external callers may set."""
    options = template_options(template)
    withheld = WITHHELD.get(template["metadata"]["name"], frozenset())
    narrowed = NARROWED.get(template["metadata"]["name"], {})
    parameters = []
    for argument in template["spec"].get("arguments", {}).get("parameters") or []:
        if argument["name"] in withheld:
            continue
        name, enum = argument["name"], tuple(argument.get("enum") or ())
        parameter = options.get(name) or Parameter(name, "", None, enum, "enum" if enum else "text")
        kind = parameter.kind if parameter.kind != "text" or not enum else "enum"
        parameter = dataclasses.replace(parameter, text=narrowed.get(name, parameter.text))
        default = None if name in TARGETS else argument.get("value")
        parameters.append(dataclasses.replace(parameter, default=default, enum=enum or parameter.enum, kind=kind))
    return Runbook(template["metadata"]["name"], tuple(parameters))
