"""Encryption keys for backups."""

import base64
import os
from contextlib import contextmanager
from unittest import mock

from steps.backups.key_policy import KEY_RECORD, RETIRED, SECRET, USED


def new_key() -> str:
    return base64.b64encode(os.urandom(32)).decode()


def retire_key(kube) -> None:
    """Stop encrypting, so that later tests on the same platform can work without a key."""
    kube.delete("secrets", SECRET)
    used = (kube.get("configmaps", KEY_RECORD).get("data") or {}).get(USED, "unrecorded")
    kube.patch("configmaps", "tiphys-settings", {"data": {RETIRED: used}})


@contextmanager
def without_key(kube):
    """Retire the key for the block, and then encrypt with it again."""
    secret = kube.get("secrets", SECRET) | {"metadata": {"name": SECRET}}
    retire_key(kube)
    try:
        with mock.patch.dict(os.environ, TIPHYS_BACKUP_KEY=""):  # With a key, the test could not read a plain backup.
            yield
    finally:
        kube.create("secrets", secret)
        kube.patch("configmaps", "tiphys-settings", {"data": {RETIRED: None}})
