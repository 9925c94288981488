"""Combines the objects under a bucket's key prefix with objects that were stored without a prefix.

These two sets of objects are called layers. Reads and listings cover both layers, and prefixed objects take precedence.
Writes and deletions affect only prefixed objects.
"""

import copy
from abc import ABC, abstractmethod
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from typing import Any, Self

from steps.clients.s3.retry import ObjectNotFound, ObjectUnreadable, is_denied
from steps.core.log import log


class Layered(ABC):
    """Maps keys to a bucket's two layers: the objects stored under its key prefix, and those stored without it.

    Attributes:
        prefix: Key prefix with a trailing slash, or an empty string. It is prepended to every key, except keys that
            already include the prefix, such as Argo's artifact keys.
        unprefixed: The layer of objects that were stored without a prefix, or None if there is only one layer.
    """

    def __init__(self, name: str, prefix: str, unprefixed: Self | None) -> None:
        self.name = name
        self.prefix = prefix
        self.unprefixed: Self | None = unprefixed
        self._denials: set[str] = set()

    @abstractmethod
    def keys(self, prefix: str) -> dict[str, int]: ...

    @abstractmethod
    def entries(self, prefix: str, after: str = "", limit: int = 0) -> Iterator[Any]: ...

    @property
    def own(self) -> Self:
        """A view of this bucket that excludes objects stored without the key prefix. All writes use this view."""
        if self.unprefixed is None:
            return self
        own = copy.copy(self)
        own.unprefixed = None
        return own

    def full_key(self, key: str) -> str:
        return key if key.startswith(self.prefix) else self.prefix + key

    def relative_key(self, full_key: str, listed: str) -> str:
        """Strip the bucket's key prefix from a key that a listing returned.

        `listed` is the prefix that the caller asked to list. If `listed` includes the bucket's key prefix, the key is
        returned unchanged.
        """
        return full_key if listed.startswith(self.prefix) else full_key.removeprefix(self.prefix)

    def url(self, key: str = "") -> str:
        return f"s3://{self.name}/{self.full_key(key)}"

    def holder(self, prefix: str) -> Self:
        """Return the view of the bucket, prefixed or unprefixed, that contains the objects under `prefix`.

        The unprefixed view is returned only if it has such objects and the prefixed view (`own`) has none.
        """
        if self.unprefixed is not None and not self.own._has_objects(prefix):
            with self.tolerating_denial(self.unprefixed):
                if self.unprefixed._has_objects(prefix):
                    return self.unprefixed
        return self.own

    def _has_objects(self, prefix: str) -> bool:
        return next(self.entries(prefix, limit=1), None) is not None

    @contextmanager
    def tolerating_denial(self, layer: Self, action: str = "read") -> Iterator[None]:
        """Suppress access-denied errors for objects outside the bucket's key prefix, and warn once per action."""
        try:
            yield
        except ObjectUnreadable as error:
            if layer is not self.unprefixed or not is_denied(error):
                raise
            if action not in self._denials:
                self._denials.add(action)
                log(
                    "unprefixed-access-denied",
                    bucket=self.name,
                    prefix=self.prefix,
                    meaning=f"any data that was stored without the prefix cannot be {action}",
                    reason=str(error.__cause__),
                )

    def each_layer[T](self, prefix: str, request: Callable[[Self], T], action: str = "read") -> list[T]:
        """Call `request` on the bucket's unprefixed view and then on its prefixed view, and return the results.

        The unprefixed view is skipped if access to it is denied, or if the `prefix` argument already includes the
        bucket's key prefix.
        """
        results = []
        if self.unprefixed is not None and not prefix.startswith(self.prefix):
            with self.tolerating_denial(self.unprefixed, action):
                results.append(request(self.unprefixed))
        return [*results, request(self.own)]

    def read[T](self, key: str, request: Callable[[str], T]) -> T:
        """Call `request` with the prefixed key. If that object does not exist, try the key without the prefix.

        Raises:
            ObjectNotFound: The object was not found in either place.
        """
        try:
            return self._read_own(key, request)
        except ObjectNotFound:
            if self.unprefixed is not None and not key.startswith(self.prefix):
                with self.tolerating_denial(self.unprefixed):
                    return request(key)
            raise

    def _read_own[T](self, key: str, request: Callable[[str], T]) -> T:
        try:
            return request(self.full_key(key))
        except ObjectUnreadable as error:
            # S3 may report a missing key as access denied if ListBucket is limited to a prefix.
            # Use a listing to distinguish a missing object from a real access denial.
            if self.prefix and is_denied(error) and key not in self.own.keys(key):
                raise ObjectNotFound(f"{self.url(key)} does not exist.") from error
            raise
