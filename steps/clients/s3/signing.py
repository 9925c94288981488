"""Lets a request's signature use a SHA-256 that the caller already has, instead of hashing the body again."""

import functools
from collections.abc import Iterator
from contextlib import contextmanager
from contextvars import ContextVar
from typing import Any

lazy from botocore.auth import AUTH_TYPE_MAPS, S3SigV4Auth

_known: ContextVar[tuple[bytes, str] | None] = ContextVar("known_sha256", default=None)


@contextmanager
def known_sha256(content: bytes, digest: str) -> Iterator[None]:
    """Sign this thread's requests that send `content` with its hex digest. The server rejects a wrong one."""
    _install_signer()
    token = _known.set((content, digest))
    try:
        yield
    finally:
        _known.reset(token)


@functools.cache
def _install_signer() -> None:
    """Extend botocore's signer, which has no argument for the digest and overwrites the header."""

    class Signer(S3SigV4Auth):  # type: ignore[misc]
        def payload(self, request: Any) -> str:
            if known := _known.get():
                content, digest = known
                if getattr(request.data, "content", None) is content:
                    return digest
            return str(super().payload(request))

    AUTH_TYPE_MAPS["s3v4"] = Signer
