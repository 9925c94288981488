"""The platform's bearer token. It is generated once and stored in a file that only its owner can read."""

from __future__ import annotations

import secrets
from pathlib import Path

from tiphys.local.process.files import locked, write_whole


def ensure_token(path: Path) -> str:
    """Return the token stored in `path`, generating one if necessary.

    The function takes a file lock, because `tiphys up` may be generating the token at the same time.
    """
    with locked(path.with_suffix(".lock")):
        if path.exists() and (token := path.read_text().strip()):
            path.chmod(0o600)
            return token
        token = secrets.token_urlsafe(32)
        write_whole(path, token + "\n")
        return token
