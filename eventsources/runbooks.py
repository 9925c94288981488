"""The webhook EventSource, with one endpoint per triggerable runbook, and one for alerts that has its own token."""

from collections.abc import Iterable
from typing import Any

from eventsources.manifest import manifest, source_patch
from eventsources.nulls import WEBHOOK_PARAMETERS, null_filter
from eventsources.scopes import ALERTS_ROUTE, route_scopes, secret_of
from eventsources.triggerable import Runbook, triggerable
from workflows.building.security import events_pod

NAME = "runbooks"
PORT = 12000
LARGEST_BODY = 64 * 1024
"""Maximum request size in bytes. A request contains only a few parameters."""
ALERTS = ALERTS_ROUTE
"""Name of the endpoint for Alertmanager and Grafana. The Sensor `alerts` handles its events."""
LARGEST_ALERTS = 2 * 1024 * 1024
"""Maximum size of a request to the alerts endpoint, in bytes.

The event bus must accept messages that are a third larger, because events are base64-encoded.
"""

CERTIFICATE = "tiphys-webhook-tls"
"""Name of the kubernetes.io/tls Secret that the webhook-tls overlay uses."""
TLS = {
    "serverCertSecret": {"name": CERTIFICATE, "key": "tls.crt"},
    "serverKeySecret": {"name": CERTIFICATE, "key": "tls.key"},
}


def build() -> dict[str, Any]:
    source = event_source(triggerable())
    # With `may-be-ignored`, the local platform answers a resolved alert with HTTP 200, as Argo Events does.
    extra = {"maxPayloadSize": LARGEST_ALERTS, "metadata": {"may-be-ignored": "true"}}
    source["spec"]["webhook"][ALERTS] = _endpoint(ALERTS) | extra
    return source


def patches() -> dict[str, dict[str, Any]]:
    """Return the overlay patches for this EventSource, by file name.

    The patch sets the TLS certificate on every endpoint, because all endpoints share one HTTP server, and that server
    uses the settings of whichever endpoint starts first.
    """
    webhooks = {name: with_tls(webhook) for name, webhook in build()["spec"]["webhook"].items()}
    patch = source_patch(NAME, webhook=webhooks)
    return {"webhook-tls/component/eventsource.yaml": patch}


def with_tls(webhook: dict[str, Any]) -> dict[str, Any]:
    """Return the patch that enables TLS on an endpoint, including the three fields that Argo's schema requires."""
    return {key: webhook[key] for key in ("endpoint", "method", "port")} | TLS


def _endpoint(name: str) -> dict[str, Any]:
    return {
        "endpoint": f"/{name}",
        "method": "POST",
        "port": str(PORT),
        "authSecret": {"name": secret_of(route_scopes().get(name)), "key": "token"},
        "maxPayloadSize": LARGEST_BODY,
    }


def _runbook_endpoint(runbook: Runbook) -> dict[str, Any]:
    endpoint = _endpoint(runbook.name)
    # For a backup or a check, a default does less harm than a request that is dropped without a record.
    if route_scopes().get(runbook.name) != "harmless":
        endpoint["filter"] = null_filter(WEBHOOK_PARAMETERS, [each.name for each in runbook.parameters])
    return endpoint


def event_source(runbooks: Iterable[Runbook]) -> dict[str, Any]:
    endpoints = {runbook.name: _runbook_endpoint(runbook) for runbook in runbooks}
    return manifest(
        "EventSource",
        NAME,
        template=events_pod(),
        service={"ports": [{"port": PORT, "targetPort": PORT}]},
        webhook=endpoints,
    )
