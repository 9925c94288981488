"""Applies :mod:`steps.core.fence` and the timeout of the current attempt to the connections of a boto3 client."""

from functools import cache
from http.client import HTTPConnection
from typing import Any

from steps.clients.s3.time_limits import attempt_timeout
from steps.core import fence


def fence_connections(client: Any) -> None:
    """Replace a new client's connection classes. None of botocore's events occurs between connecting and sending."""
    pools = client._endpoint.http_session._pool_classes_by_scheme
    for scheme, pool in pools.items():
        pools[scheme] = _fenced_pool(pool)


@cache
def _fenced_pool(pool: Any) -> type:
    connection = type(pool.ConnectionCls.__name__, (pool.ConnectionCls, _FencedConnection), {})
    return type(pool.__name__, (pool,), {"ConnectionCls": connection})


class _FencedConnection(HTTPConnection):
    _last_request = fence.NEW_CONNECTION

    @property
    def timeout(self) -> Any:
        """The timeout that urllib3 uses to connect, to send each block, and to read the response."""
        return min(self._timeout, attempt_timeout.get())

    @timeout.setter
    def timeout(self, seconds: Any) -> None:
        self._timeout = seconds

    def close(self) -> None:
        self._last_request = fence.NEW_CONNECTION
        super().close()

    def send(self, data: Any) -> None:
        """Check before each block, so that an upload that began before a partition is not completed."""
        if self.sock is None:
            self.connect()
        self._last_request = fence.before_request(self._last_request)
        super().send(data)
