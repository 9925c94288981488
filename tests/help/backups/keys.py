"""Encryption keys for backups."""

import base64
import os


def new_key() -> str:
    return base64.b64encode(os.urandom(32)).decode()
