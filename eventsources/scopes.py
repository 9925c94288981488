"""The scopes of the webhook's routes. An installation can give each scope its own token."""

from collections.abc import Mapping, Sequence
from typing import Any

from steps.core.runbook import BACKUP, NO_LOCK, Declaration, declarations

SCOPES = ("alerts", "harmless", "changes")
DEFAULT_SCOPES = ("alerts",)
"""The scopes that have their own token in the manifests, and in a first installation."""
AUTO_SCOPES = "auto"
"""The default of the value `tokenScopes`: those of an existing webhook, or else `DEFAULT_SCOPES`."""
COMMON_SECRET = "tiphys-webhook"
"""The Secret with the token of all other scopes."""
ALERTS_ROUTE = "alertmanager"
ANNOTATION = "tiphys.dev/token-scopes"
"""Annotation of `tiphys-settings` with the scopes that have their own token, separated by commas.

The existence of a scope's Secret does not show this, because the Secret stays if the scope is turned off.
"""


def route_scopes() -> dict[str, str]:
    """Return the scope of each route, by the route's name."""
    runbooks = {name: _scope(each) for name, each in declarations().items() if each.webhook is not None}
    return {ALERTS_ROUTE: "alerts", **runbooks}


def _scope(runbook: Declaration) -> str:
    # Any other lock guards a change, if not of the cluster, then of its backups or their verdicts.
    only_reads_or_backs_up = runbook.lock in (NO_LOCK, BACKUP)
    return "harmless" if only_reads_or_backs_up and not runbook.needs_approval else "changes"


def secret_of(scope: str | None, separated: Sequence[str] = DEFAULT_SCOPES) -> str:
    """Return the name of the Secret with a scope's token."""
    return f"{COMMON_SECRET}-{scope}" if scope in separated else COMMON_SECRET


def separate_tokens(objects: list[dict[str, Any]], scopes: Sequence[str]) -> None:
    """Give exactly `scopes` their own Secrets, in place, as charts/tiphys/templates/_tokens.tpl does."""
    scope_of = route_scopes()
    for manifest in objects:
        metadata = manifest["metadata"]
        if manifest["kind"] == "EventSource":
            routes = manifest["spec"].get("webhook", {})
            for name in routes.keys() & scope_of.keys():
                routes[name]["authSecret"] = routes[name]["authSecret"] | {"name": secret_of(scope_of[name], scopes)}
        elif (manifest["kind"], metadata["name"]) == ("ConfigMap", "tiphys-settings"):
            metadata.setdefault("annotations", {})[ANNOTATION] = ",".join(scopes)


def recorded_scopes(annotations: Mapping[str, str]) -> list[str]:
    """Return the scopes that have their own token, from the annotations of `tiphys-settings`."""
    return [scope for scope in annotations.get(ANNOTATION, "").split(",") if scope]
