"""Credentials for the local platform: the API server token, the kubeconfig and the webhook's tokens."""

import base64
import secrets
from contextlib import suppress
from typing import Any

import yaml

from eventsources.scopes import DEFAULT_SCOPES, secret_of
from tiphys.local.api.client import Kube
from tiphys.local.api.errors import AlreadyExists
from tiphys.local.api.objects import opaque_secret
from tiphys.local.apiserver.credentials import ensure_certificate
from tiphys.local.apiserver.credentials import ensure_token as ensure_token_file
from tiphys.local.process.files import write_whole
from tiphys.local.process.settings import NAMESPACE, Settings

WEBHOOK_SECRET = "tiphys-webhook"
WEBHOOK_KEY = "token"


def ensure_token(settings: Settings) -> str:
    """Return the API server's bearer token, generating a random one on first use."""
    return ensure_token_file(settings.token_file)


def kubeconfig(settings: Settings, token: str) -> dict[str, Any]:
    """Return a kubeconfig with a single context, ``tiphys``, that uses the Tiphys namespace."""
    name = "tiphys"
    certificate, _ = ensure_certificate(settings)
    authority = base64.b64encode(certificate.read_bytes()).decode()
    cluster = {"server": settings.api_tls_url, "certificate-authority-data": authority}
    context = {"cluster": name, "user": name, "namespace": NAMESPACE}
    return {
        "apiVersion": "v1",
        "kind": "Config",
        "clusters": [{"name": name, "cluster": cluster}],
        "users": [{"name": name, "user": {"token": token}}],
        "contexts": [{"name": name, "context": context}],
        "current-context": name,
    }


def write_kubeconfig(settings: Settings) -> None:
    """Write the platform's kubeconfig file, readable only by its owner."""
    text = yaml.safe_dump(kubeconfig(settings, ensure_token(settings)), sort_keys=False)
    write_whole(settings.kubeconfig, text)


async def ensure_webhook_secrets(kube: Kube) -> None:
    """Create the Secrets with the webhook's bearer tokens, unless they exist."""
    for name in (WEBHOOK_SECRET, *map(secret_of, DEFAULT_SCOPES)):
        secret = opaque_secret({"name": name, "namespace": NAMESPACE}, {WEBHOOK_KEY: secrets.token_urlsafe(32)})
        with suppress(AlreadyExists):
            await kube.create("secrets", secret)
