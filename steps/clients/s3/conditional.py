"""Creates an object at most once, even on a server that ignores or rejects ``If-None-Match``.

On such a server, the writers of a key first agree on one content, so that concurrent writes store the same bytes. They
use round-based consensus on claim objects named ``KEY.claim-ROUND-DIGEST``. It has no locks or timeouts, so a writer
that stalls or dies can neither block nor overwrite another. It requires strongly consistent reads and listings.
"""

import hashlib
import itertools
import random
import secrets
import time
from collections.abc import Iterable, Iterator
from contextlib import contextmanager, suppress
from typing import Any, Protocol

from steps.clients.s3.retry import ObjectNotFound, error_type, http_status
from steps.core.errors import StepError

NO_OVERWRITES = (
    "The bucket accepts new objects, but forbids overwriting them, which backups and the archiver need. Remove its "
    "retention policy, or allow the keys to delete objects. Object Lock works, because it keeps old versions instead."
)


class _Bucket(Protocol):
    """The methods of `steps.clients.s3.bucket.Bucket` that this module needs."""

    def put(self, key: str, content: bytes) -> None: ...

    def put_with(self, key: str, content: bytes, **arguments: str) -> Any: ...

    def get(self, key: str) -> bytes: ...

    def keys(self, prefix: str) -> dict[str, int]: ...

    def delete(self, key: str) -> None: ...


@contextmanager
def probe_key(bucket: _Bucket, near: str) -> Iterator[str]:
    """Yield an unused key for a test write, and delete its object afterwards.

    The key is in the same folder as the key `near`, so that the same bucket policy applies.
    """
    key = f"{near[: near.rfind('/') + 1]}.probe-{secrets.token_hex(8)}"
    try:
        yield key
    finally:
        _delete_all(bucket, [key])


def enforces_conditions(bucket: _Bucket, near: str) -> bool:
    """Return whether the server refuses to overwrite an object if the request has ``If-None-Match: *``."""
    with probe_key(bucket, near) as key:
        bucket.put_with(key, b"")
        try:
            bucket.put_with(key, b"", IfNoneMatch="*")
        except StepError as error:
            if http_status(error) == 403:
                raise error_type(error.__cause__)(f"{error.__cause__}. {NO_OVERWRITES}") from error.__cause__
            # The same write has just succeeded without the header, so 400 and 501 mean that the header was rejected.
            if http_status(error) not in (400, 412, 501):
                raise
            return http_status(error) == 412
    return False


def create_by_claims(bucket: _Bucket, key: str, content: bytes, *, placeholder: bool = False) -> bool:
    """Create an object without a conditional write. Return False if the key belongs to different content.

    Args:
        placeholder: Whether the winner will overwrite the object. If false, a writer that loses stores the winner's
            content, because the winner may have died.
    """
    prefix, own = f"{key}.claim-", hashlib.sha256(content).hexdigest()[:32]
    chosen, claims = _agree(bucket, prefix, own, content)
    try:
        # Claims are deleted only after the object exists. If it does not exist yet, no listing has missed a claim.
        stored = _find(bucket, key)
        if stored is None:
            if chosen != own and placeholder:
                return False
            stored = content if chosen == own else bucket.get(f"{prefix}1-{chosen}")
            bucket.put(key, stored)
    except ObjectNotFound:  # Another writer has just created the object and deleted the claims.
        stored = bucket.get(key)
    _delete_all(bucket, claims)
    return stored == content


def _agree(bucket: _Bucket, prefix: str, digest: str, content: bytes) -> tuple[str, list[str]]:
    """Return the digest that all writers choose, and the keys of the claims. Claims of round 1 hold the content.

    A writer decides if, after it has claimed a round, the previous round has no other digest. Any other writer has then
    yet to claim that previous round. It will see the later claim afterwards, and adopt its digest.
    """
    for number in itertools.count(1):
        bucket.put(f"{prefix}{number}-{digest}", content if number == 1 else b"")
        claims = list(bucket.keys(prefix))
        if number > 1 and _digests(claims, f"{prefix}{number - 1}-") <= {digest}:
            break
        digest = min(_digests(claims, f"{prefix}{number + 1}-"), default=digest)
        if number > 2:
            time.sleep(random.uniform(0, 0.1))  # Writers that stay in lockstep would never decide.
    return digest, claims


def _digests(claims: Iterable[str], prefix: str) -> set[str]:
    return {claim.removeprefix(prefix) for claim in claims if claim.startswith(prefix)}


def _find(bucket: _Bucket, key: str) -> bytes | None:
    with suppress(ObjectNotFound):
        return bucket.get(key)
    return None


def _delete_all(bucket: _Bucket, keys: Iterable[str]) -> None:
    with suppress(StepError):  # Readers ignore leftover claims and probes.
        for key in keys:
            bucket.delete(key)
