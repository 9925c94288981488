"""Checks that each route of the installed webhook has its token."""

from collections.abc import Iterator
from contextlib import suppress

from steps.clients.kube.api import Object
from steps.clients.kube.errors import Forbidden
from tiphys.clients.objects import ObjectClient, UnknownKind
from tiphys.doctor.findings import WARNING, Finding


def check(kube: ObjectClient, sources: list[Object]) -> Iterator[Finding]:
    """Yield a warning for each missing token of the live `sources`. `kube` is a client for their namespace."""
    with suppress(Forbidden, UnknownKind):
        installed = filter(None, map(kube.find_object, sources))
        routes = [route for source in installed for route in source["spec"].get("webhook", {}).values()]
        references = filter(None, (route.get("authSecret") for route in routes))
        for name, key in sorted({(each["name"], each["key"]) for each in references}):
            secret = kube.find_object({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": name}}) or {}
            if not (secret.get("data") or {}).get(key):
                text = f"the webhook lacks a token: no Secret {name} in {kube.namespace} with the key {key}"
                yield Finding("webhook-token", WARNING, text, ("create it: see docs/webhook.md#token-scopes",))
