"""The scopes of the webhook's routes. An installation can give each scope its own token."""

from typing import Any

from steps.core.runbook import BACKUP, NO_LOCK, Declaration, declarations

SCOPES = ("alerts", "harmless", "changes")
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


def separate_tokens(objects: list[dict[str, Any]], scopes: list[str]) -> None:
    """Give the routes of each of `scopes` their own Secret, in place, as charts/tiphys/templates/_tokens.tpl does."""
    separated = {route: scope for route, scope in route_scopes().items() if scope in scopes}
    for manifest in objects:
        metadata = manifest["metadata"]
        if manifest["kind"] == "EventSource":
            routes = manifest["spec"].get("webhook", {})
            for name in routes.keys() & separated.keys():
                common = routes[name]["authSecret"]
                routes[name]["authSecret"] = common | {"name": f"{common['name']}-{separated[name]}"}
        elif scopes and (manifest["kind"], metadata["name"]) == ("ConfigMap", "tiphys-settings"):
            metadata.setdefault("annotations", {})[ANNOTATION] = ",".join(scopes)
