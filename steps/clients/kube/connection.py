"""HTTP requests to one API server through the official Kubernetes client.

The official client handles kubeconfigs, exec plugins, token renewal, TLS and connection pooling. Its generated API
classes are not used, because importing them takes a second or more and their models drop unknown fields.
"""

from __future__ import annotations

import ssl
from collections.abc import Mapping, Sequence
from typing import Any
from urllib.parse import urlencode

from steps.clients.loopback import is_loopback

CONNECTIONS = 32
"""Size of the connection pool, which is shared by all threads that use a client."""
CONNECT_SECONDS, READ_SECONDS = 5.0, 30.0
TIMEOUT = (CONNECT_SECONDS, READ_SECONDS)
"""Connect and read timeouts for API requests, in seconds."""


class NoAnswer(Exception):
    """The API server did not respond. The message is the underlying cause."""


class Connection:
    """A thread-safe connection pool for an API server. `settings` is the official client's ``Configuration``."""

    impersonation: Sequence[tuple[str, str]] = ()
    """The Impersonate-* headers that every request must have. A name can occur more than once."""

    def __init__(self, settings: Any, impersonation: Sequence[tuple[str, str]] = ()) -> None:
        from kubernetes.client.api_client import ApiClient

        self.impersonation = impersonation
        settings.retries = False
        # The default pool size is based on the CPU count and is too small for concurrent evictions.
        settings.connection_pool_maxsize = CONNECTIONS
        if is_loopback(str(settings.host)):
            settings.proxy = None
        self._api: Any = ApiClient(settings)
        _check_certificates_as_kubectl_does(self._api)

    @property
    def settings(self) -> Any:
        return self._api.configuration

    @property
    def host(self) -> str:
        return str(self._api.configuration.host)

    def close(self) -> None:
        """Close the connections. They are also closed when the process exits."""
        self._api.close()

    def headers(self) -> dict[str, str]:
        """Return the authentication headers, renewing the token if necessary."""
        headers: dict[str, str] = {}
        self._api.update_params_for_auth(headers, [], ["BearerToken"], "", "", None)
        return headers

    def request(
        self,
        method: str,
        path: str,
        *,
        query: Mapping[str, str] | None = None,
        body: Any = None,
        content_type: str = "application/json",
        seconds: float | None = READ_SECONDS,
    ) -> Any:
        """Send a request and return the urllib3 response, with any status and with its body unread.

        Args:
            body: Object to send as JSON.
            seconds: Timeout for each read from the response, or None for no timeout.

        Raises:
            NoAnswer: The server did not respond.
        """
        import urllib3.exceptions

        headers = {"Accept": "application/json, */*", **self.headers()}
        if body is not None:
            headers["Content-Type"] = content_type
        url = f"{self.host}{path}" + (f"?{urlencode(query)}" if query else "")
        try:
            return self._send(method, url, headers, body, seconds)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            raise NoAnswer(innermost_reason(error)) from error

    def open_websocket(self, url: str, protocol: str) -> Any:
        """Open a WebSocket. The official client's function for this would drop the impersonation headers."""
        import certifi
        from kubernetes.stream import ws_client
        from websocket import create_connection

        client: Any = ws_client  # The official Kubernetes client has no type hints for this module.
        headers = [*self.headers().items(), *self.impersonation, ("sec-websocket-protocol", protocol)]
        settings = self.settings
        tls = {
            "cert_reqs": ssl.CERT_REQUIRED if settings.verify_ssl else ssl.CERT_NONE,
            "ca_certs": settings.ssl_ca_cert or certifi.where(),
            "certfile": settings.cert_file,
            "keyfile": settings.key_file,
            "server_hostname": settings.tls_server_name,
        }
        proxy = client.websocket_proxycare({}, settings, url, None) if settings.proxy else {}
        lines = [f"{name}: {value}" for name, value in headers]
        return create_connection(client.get_websocket_url(url), header=lines, sslopt=tls, **proxy)

    def _send(self, method: str, url: str, headers: dict[str, str], body: Any, seconds: float | None) -> Any:
        from kubernetes.client.exceptions import ApiException
        from urllib3 import HTTPHeaderDict

        fields = HTTPHeaderDict(headers)
        for name, value in self.impersonation:
            # http.client writes Latin-1, but the API server reads UTF-8.
            fields.add(name, value.encode().decode("latin-1"))
        try:
            return self._api.call_api(method, url, fields, body, _request_timeout=(CONNECT_SECONDS, seconds)).response
        except ApiException as error:
            raise NoAnswer(innermost_reason(error)) from error


def read_body(answer: Any) -> bytes:
    """Return the body of a response. Raise NoAnswer if the connection breaks before the body is complete."""
    import urllib3.exceptions

    try:
        return bytes(answer.read())
    except (urllib3.exceptions.HTTPError, OSError) as error:
        raise NoAnswer(innermost_reason(error)) from error


def innermost_reason(error: BaseException) -> str:
    """Return the underlying cause of a urllib3 error, without the object addresses in its message."""
    reason = getattr(error, "reason", None)
    text = str(reason if reason is not None else error)
    return text.rpartition(": ")[2] or text


def _check_certificates_as_kubectl_does(api: Any) -> None:
    """Verify the API server's certificate no more strictly than kubectl does.

    On Python 3.13 and later, urllib3 rejects certificates that lack extensions required by RFC 5280 (key usage,
    authority key identifier). Some clusters have such CAs, and all of Kubernetes' own clients accept them.
    """
    from urllib3.connection import HTTPSConnection
    from urllib3.connectionpool import HTTPSConnectionPool
    from urllib3.util import ssl_

    class ApiConnection(HTTPSConnection):
        def connect(self) -> None:
            # Use a separate TLS context for each connection, because urllib3 reloads the certificates on every connect.
            # OpenSSL corrupts the heap if several threads load certificates into the same context.
            self.ssl_context = ssl_.create_urllib3_context(cert_reqs=ssl_.resolve_cert_reqs(self.cert_reqs))
            self.ssl_context.verify_flags &= ~ssl.VERIFY_X509_STRICT
            if not (self.ca_certs or self.ca_cert_dir or self.ca_cert_data):
                self.ssl_context.load_default_certs()
            super().connect()

    class ApiPool(HTTPSConnectionPool):
        ConnectionCls = ApiConnection

    manager = api.rest_client.pool_manager
    manager.pool_classes_by_scheme = {**manager.pool_classes_by_scheme, "https": ApiPool}
