"""Checks that each route of the installed webhook has its token, and that alerts have their own."""

from collections.abc import Iterator
from contextlib import suppress

from eventsources.scopes import ALERTS_ROUTE
from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.doctor.findings import WARNING, Finding


def check(kube: ObjectClient, sources: list[Object]) -> Iterator[Finding]:
    """Yield a warning for each problem with a token of the live `sources`. `kube` is a client for their namespace."""
    with suppress(Forbidden, UnknownKind):
        installed = filter(None, map(kube.find_object, sources))
        routes = {name: route for source in installed for name, route in source["spec"].get("webhook", {}).items()}
        references = {name: _reference(route) for name, route in routes.items() if "authSecret" in route}
        tokens = {reference: _token(kube, *reference) for reference in sorted(set(references.values()))}
        for (name, key), token in tokens.items():
            if not token:
                text = f"the webhook lacks a token: no Secret {name} in {kube.namespace} with the key {key}"
                yield Finding("webhook-token", WARNING, text, ("create it: see docs/webhook.md#token-scopes",))
        by_route = {name: tokens[reference] for name, reference in references.items()}
        of_alerts = by_route.pop(ALERTS_ROUTE, "")
        if of_alerts and of_alerts in by_route.values():
            text = "the token for alerts can also start runbooks directly"
            yield Finding("webhook-token", WARNING, text, ("give alerts their own: see docs/webhook.md#token-scopes",))


def _reference(route: Object) -> tuple[str, str]:
    return route["authSecret"]["name"], route["authSecret"]["key"]


def _token(kube: ObjectClient, name: str, key: str) -> str:
    secret = kube.find_object({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}) or {}
    return str((secret.get("data") or {}).get(key, ""))
