"""Applies the private CA and the proxy of the notification Secret.

Apprise has no options for them, so they are added to every request of the `requests` library. The usual environment
variables would also reach the S3 client that `reap` creates in another thread.
"""

import os
import ssl
import tempfile
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from types import ModuleType
from typing import Any

lazy import requests
lazy import urllib3.connection
lazy from requests.utils import DEFAULT_CA_BUNDLE_PATH

from steps.core.log import log
from steps.orchestration.notify.settings import CA_KEY, Network


@contextmanager
def applied(network: Network) -> Iterator[None]:
    """Use the CA and the proxy for the notifications that any thread sends during the `with` block."""
    original, ca_file = requests.Session.merge_environment_settings, ""

    def merge(session: requests.Session, url: str, *arguments: Any, **named: Any) -> Any:
        settings: Any = original(session, url, *arguments, **named)
        if network.proxy:
            is_direct = requests.utils.should_bypass_proxies(url, network.no_proxy)
            settings["proxies"] = {} if is_direct else {"http": network.proxy, "https": network.proxy}
        if ca_file and settings["verify"]:
            settings["verify"] = ca_file
        return settings

    def replace_method(method: Any) -> None:
        session: Any = requests.Session
        session.merge_environment_settings = method

    with ExitStack() as stack:
        if bundle := _with_public_cas(network.ca_bundle):
            ca_file = stack.enter_context(tempfile.NamedTemporaryFile(suffix=".pem")).name
            Path(ca_file).write_bytes(bundle)
            stack.enter_context(_openssl_ca_file(ca_file))
            stack.enter_context(_without_strict_checks(urllib3.connection, "create_urllib3_context"))
            stack.enter_context(_without_strict_checks(ssl, "create_default_context"))
        replace_method(merge)
        stack.callback(replace_method, original)
        yield


@contextmanager
def _openssl_ca_file(path: str) -> Iterator[None]:
    """Set OpenSSL's default CA file, which Apprise uses for e-mail."""
    before = os.environ.get("SSL_CERT_FILE")
    os.environ["SSL_CERT_FILE"] = path
    try:
        yield
    finally:
        del os.environ["SSL_CERT_FILE"]
        os.environ.update({"SSL_CERT_FILE": before} if before else {})


@contextmanager
def _without_strict_checks(module: ModuleType, factory: str) -> Iterator[None]:
    """Make a module's TLS contexts accept a CA that violates RFC 5280, as browsers do."""
    original = getattr(module, factory)

    def create(*arguments: Any, **named: Any) -> ssl.SSLContext:
        context: ssl.SSLContext = original(*arguments, **named)
        context.verify_flags &= ~ssl.VERIFY_X509_STRICT
        return context

    setattr(module, factory, create)
    try:
        yield
    finally:
        setattr(module, factory, original)


def _with_public_cas(private: str) -> bytes:
    """Return the public CAs followed by `private`, or no bytes if `private` is empty or invalid."""
    if not private:
        return b""

    pem = private.encode("ascii", errors="ignore")
    try:
        ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT).load_verify_locations(cadata=pem.decode())
    except ssl.SSLError, ValueError:
        # A damaged file would also stop the destinations that have a public certificate.
        log("warning-given", message=f"{CA_KEY} in the notification Secret is ignored, because it is not valid PEM.")
        return b""
    return Path(os.environ.get("REQUESTS_CA_BUNDLE") or DEFAULT_CA_BUNDLE_PATH).read_bytes() + b"\n" + pem + b"\n"
