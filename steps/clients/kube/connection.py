"""HTTP requests to one API server through the official Kubernetes client.

The official client handles TLS and connection pooling. Its generated API classes are not used, because importing them
takes a second or more and their models drop unknown fields.
"""

import math
import re
import ssl
import threading
from collections.abc import Callable, Iterator, Mapping, Sequence
from functools import partial
from http import HTTPStatus
from typing import Any
from urllib.parse import urlencode, urlsplit

lazy import certifi
lazy import urllib3.exceptions
lazy from kubernetes.client.exceptions import ApiException
lazy from kubernetes.stream import ws_client
lazy from urllib3 import HTTPHeaderDict, exceptions
lazy from urllib3.exceptions import ConnectTimeoutError
lazy from websocket import WebSocketBadStatusException, create_connection

from steps.clients.kube.transport import default_proxy, official_client
from steps.clients.proxy import Proxy
from steps.core import fence, polling

CONNECTIONS = 32
"""Size of the connection pool, which is shared by all threads that use a client."""
CONNECT_SECONDS, READ_SECONDS = 5.0, 30.0
TIMEOUT = (CONNECT_SECONDS, READ_SECONDS)
"""Connect and read timeouts for API requests, in seconds."""
_BUSY_SECONDS = 60.0
"""Time for which a request is repeated while the API server asks the client to wait."""


class NoAnswer(Exception):
    """The API server did not respond. The message is the underlying cause."""


class Connection:
    """A thread-safe connection pool for an API server. `settings` is the official client's ``Configuration``.

    Args:
        proxy: The kubeconfig's proxy. By default, the environment selects one, and an unusable one raises ValueError.
        renew: A function that returns settings with new credentials, or None if there are none.
    """

    impersonation: Sequence[tuple[str, str]] = ()
    """The Impersonate-* headers that every request must have. A name can occur more than once."""
    connect_until = -math.inf
    """The time on the polling clock until which a request is repeated, if the server has never answered."""
    # Subclasses with their own transport do not call `__init__`.
    _api: Any = None
    _proxy: Proxy | None = None
    _renew: Callable[[], Any] | None = None

    def __init__(
        self,
        settings: Any,
        impersonation: Sequence[tuple[str, str]] = (),
        proxy: Proxy | None = None,
        renew: Callable[[], Any] | None = None,
    ) -> None:
        self.impersonation = impersonation
        self._proxy = proxy or default_proxy(settings)
        has_repeated_header = len(dict(impersonation)) < len(impersonation)
        if has_repeated_header and self._proxy and str(settings.host).startswith("http://"):
            # Without a tunnel, urllib3 would join the values, and the server would read them as one.
            raise ValueError("several values in as-groups or as-user-extra need an https server if there is a proxy")
        self._renew = renew
        self._renewing = threading.Lock()
        self._api = official_client(settings, self._proxy, CONNECTIONS)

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
        retry: bool = True,
    ) -> Any:
        """Send a request and return the urllib3 response, with any status and with its body unread.

        Args:
            body: Object to send as JSON.
            seconds: Timeout for each read from the response, or None for no timeout.
            retry: Whether to wait for a server that is busy, or cannot be reached before `connect_until`.

        Raises:
            NoAnswer: The server did not respond.
        """
        headers = {"Accept": "application/json, */*"}
        if body is not None:
            headers["Content-Type"] = content_type
        url = f"{self.host}{path}" + (f"?{urlencode(query)}" if query else "")
        send = partial(self._send_renewing, method, url, headers, body, seconds)
        if not retry:
            return send()
        deadline = polling.now() + _BUSY_SECONDS
        while True:
            response = self._send_when_connected(send, method)
            pause = _requested_pause(method, path, response)
            if pause is None or polling.now() + pause > deadline:
                return response
            response.drain_conn()
            polling.sleep(pause)

    def open_websocket(self, url: str, protocol: str, seconds: float | None = None) -> Any:
        """Open a WebSocket. The official client's function for this would drop the impersonation headers.

        Args:
            seconds: Timeout for the connection and for each read and write, or None for no timeout.
        """
        api = self._api
        try:
            return self._open_websocket(url, protocol, seconds)
        except WebSocketBadStatusException as error:
            if error.status_code != HTTPStatus.UNAUTHORIZED or not self._renewed(api):
                raise
        return self._open_websocket(url, protocol, seconds)

    def _open_websocket(self, url: str, protocol: str, seconds: float | None) -> Any:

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
        proxy: dict[str, Any] = {"http_no_proxy": [settings.no_proxy]}
        if self._proxy:
            address = urlsplit(self._proxy.url)
            proxy |= {"http_proxy_host": address.hostname, "http_proxy_port": address.port}
            proxy |= {"http_proxy_auth": self._proxy.login}
        lines = [f"{name}: {value}" for name, value in headers]
        return create_connection(client.get_websocket_url(url), seconds, header=lines, sslopt=tls, **proxy)

    def _send_when_connected(self, send: Callable[[], Any], method: str) -> Any:

        for _ in polling.poll_until(self.connect_until, interval=0.5):
            try:
                response = send()
            except NoAnswer as error:
                is_unsent = any(isinstance(cause, ConnectTimeoutError) for cause in _causes(error))
                if not (method == "GET" or is_unsent):
                    raise
                last_error = error
            else:
                self.connect_until = -math.inf
                return response
        raise last_error

    def _send_renewing(self, method: str, *request: Any) -> Any:
        """Send a request, and repeat it once with new credentials if the server has rejected the old ones."""
        api = self._api
        try:
            response = self._send_once(method, *request)
        except NoAnswer as error:
            # A server that rejects an expired certificate does so with a TLS alert, or closes the connection.
            failures = [cause for cause in _causes(error) if isinstance(cause, ssl.SSLError)]
            is_unsent = any("ALERT" in (getattr(each, "reason", None) or "") for each in failures)
            if not (failures and self._renewed(api) and (method == "GET" or is_unsent)):
                raise
        else:
            if response.status != HTTPStatus.UNAUTHORIZED or not self._renewed(api):
                return response
            response.drain_conn()
        return self._send_once(method, *request)

    def _renewed(self, rejected: Any) -> bool:
        """Replace the client `rejected`, unless another thread has done so. Return whether there is a new one."""
        if self._renew is None:
            return False
        with self._renewing:
            if self._api is rejected and (settings := self._renew()):
                self._api = official_client(settings, self._proxy, CONNECTIONS)
                rejected.close()
            return self._api is not rejected

    def _send_once(self, method: str, url: str, headers: dict[str, str], body: Any, seconds: float | None) -> Any:

        if method != "GET":
            fence.before_request()
        try:
            return self._send(method, url, headers | self.headers(), body, seconds)
        except (urllib3.exceptions.HTTPError, OSError) as error:
            route = f", through the proxy {self._proxy.url}" if self._proxy else ""
            raise NoAnswer(innermost_reason(error) + route) from error

    def _send(self, method: str, url: str, headers: dict[str, str], body: Any, seconds: float | None) -> Any:

        fields = HTTPHeaderDict(headers)
        for name, value in self.impersonation:
            # http.client writes Latin-1, but the API server reads UTF-8.
            fields.add(name, value.encode().decode("latin-1"))
        try:
            return self._api.call_api(method, url, fields, body, _request_timeout=(CONNECT_SECONDS, seconds)).response
        except ApiException as error:  # The official client wraps urllib3's TLS errors in this one.
            raise exceptions.HTTPError(error.reason) from error.__context__


def is_eviction(path: str) -> bool:
    """Return whether a 429 for this path can mean that a PodDisruptionBudget blocks the request."""
    return path.endswith("/eviction")


def _requested_pause(method: str, path: str, response: Any) -> float | None:
    """Return the seconds after which to repeat a request, or None if the response is final."""
    header = response.headers.get("Retry-After", "")
    is_throttled = response.status == HTTPStatus.TOO_MANY_REQUESTS and not is_eviction(path)
    # A write may have taken effect despite a server error.
    is_postponed = response.status >= HTTPStatus.INTERNAL_SERVER_ERROR and method == "GET" and header
    if not (is_throttled or is_postponed):
        return None
    return max(int(header), 1) if header.isdecimal() else 1


def read_body(answer: Any) -> bytes:
    """Return the body of a response. Raise NoAnswer if the connection breaks before the body is complete."""
    try:
        return bytes(answer.read())
    except (urllib3.exceptions.HTTPError, OSError) as error:
        raise NoAnswer(innermost_reason(error)) from error


def innermost_reason(error: BaseException) -> str:
    """Return the underlying cause of a urllib3 error, without the object addresses in its message."""
    *_, cause = _causes(error)
    text = getattr(cause, "strerror", None) or str(cause)
    return re.sub(r"^\[SSL.*?\] |^.*>: | \(_ssl\.c:\d+\)", "", text).rstrip(".")


def _causes(error: BaseException | None) -> Iterator[BaseException]:
    """Yield an error and those that it wraps."""
    while error is not None:
        yield error
        error = next((each for each in (error.__cause__, *error.args) if isinstance(each, BaseException)), None)
