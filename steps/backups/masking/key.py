"""Keeps the key of a set of rules in a Secret, so that every copy with those rules gets the same masks."""

import secrets
from contextlib import suppress

from steps.clients.kube.errors import Conflict
from steps.cluster.model.client import Kube
from steps.core.errors import Refused
from steps.core.log import log

_KEY_BYTES = 16


def mask_key(kube: Kube, config_map: str) -> str:
    """Return the key for the rules in a ConfigMap. The first call creates it."""
    name = f"tiphys-mask-{config_map}"
    if kube.find("secrets", name) is None:
        content = {"metadata": {"name": name}, "stringData": {"key": secrets.token_hex(_KEY_BYTES)}}
        with suppress(Conflict):  # Another restore has just created it.
            kube.create("secrets", {"apiVersion": "v1", "kind": "Secret", **content})
            log("secret-created", secret=name)
    key = kube.secret(name).get("key", "").strip()
    if len(key) < 2 * _KEY_BYTES or not key.isalnum():
        reason = f"Secret {name} needs a `key` of at least {2 * _KEY_BYTES} letters and digits"
        raise Refused.because([f"{reason}: delete it to get a random one"])
    return key
