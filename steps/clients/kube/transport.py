"""Configures the official Kubernetes client to treat proxies and certificates as kubectl does."""

import ssl
from typing import Any
from urllib.request import getproxies

lazy from kubernetes.client.api_client import ApiClient
lazy from urllib3 import make_headers
lazy from urllib3.connection import HTTPSConnection
lazy from urllib3.connectionpool import HTTPSConnectionPool
lazy from urllib3.util import ssl_

from steps.clients.proxy import Proxy, proxy_from_environment

_NO_HOST = "none.invalid"
"""A value for `no_proxy` that matches nothing. With an empty one, websocket-client would read NO_PROXY again."""


def default_proxy(settings: Any) -> Proxy | None:
    # The official client has also read the environment, but by other rules than kubectl's.
    is_from_caller = settings.proxy and settings.proxy not in getproxies().values()
    return Proxy.parse(settings.proxy, "the proxy") if is_from_caller else proxy_from_environment(str(settings.host))


def official_client(settings: Any, proxy: Proxy | None, connections: int) -> Any:
    """Return an ``ApiClient`` that never repeats a request by itself. `settings` is changed for that."""
    settings.retries = False
    # The default pool size is based on the CPU count and is too small for concurrent evictions.
    settings.connection_pool_maxsize = connections
    settings.proxy = proxy.url if proxy else None
    settings.no_proxy = _NO_HOST if proxy else "*"
    if proxy and proxy.login:
        settings.proxy_headers = make_headers(proxy_basic_auth=":".join(proxy.login).encode().decode("latin-1"))
    api = ApiClient(settings)
    _check_certificates_as_kubectl_does(api)
    return api


def _check_certificates_as_kubectl_does(api: Any) -> None:
    """Verify the API server's certificate no more strictly than kubectl does.

    By default, urllib3 rejects certificates that lack extensions required by RFC 5280 (key usage,
    authority key identifier). Some clusters have such CAs, and all of Kubernetes' own clients accept them.
    """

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
