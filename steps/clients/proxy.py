"""Selects the HTTP proxy for a URL as kubectl and Argo do (golang.org/x/net/http/httpproxy)."""

import os
from contextlib import suppress
from dataclasses import dataclass, field
from ipaddress import ip_address, ip_network
from urllib.parse import unquote, urlsplit

from steps.clients.loopback import is_loopback

_PORTS = {"http": 80, "https": 443}


@dataclass(frozen=True, kw_only=True)
class Proxy:
    """An HTTP proxy. `url` has no user name or password, so it can be printed."""

    url: str
    login: tuple[str, str] | None = field(repr=False)

    @classmethod
    def parse(cls, address: str, setting: str) -> Proxy:
        """Read an address, whose scheme is optional. The ValueError for an unusable one names `setting`."""
        try:
            parts = urlsplit(address if "://" in address else f"http://{address}")
            port = parts.port
        except ValueError:  # Its message can quote a part of the password.
            raise ValueError(f"{setting} is not a valid URL") from None
        if parts.scheme not in _PORTS or not parts.hostname:
            raise ValueError(f"{setting} must be the URL of an HTTP proxy; SOCKS is not supported")
        host = f"[{parts.hostname}]" if ":" in parts.hostname else parts.hostname
        login = (unquote(parts.username), unquote(parts.password or "")) if parts.username else None
        return cls(url=f"{parts.scheme}://{host}:{port or _PORTS[parts.scheme]}", login=login)


def proxy_from_environment(url: str) -> Proxy | None:
    """Return the proxy that HTTP_PROXY or HTTPS_PROXY sets for a URL. Raise ValueError if it is unusable."""
    name = f"{urlsplit(url).scheme.upper()}_PROXY"
    address = _variable(name)
    return Proxy.parse(address, name) if address and not bypasses_proxy(url) else None


def bypasses_proxy(url: str) -> bool:
    """Return whether a URL is on loopback, or matches a host, domain or network in NO_PROXY."""
    parts = urlsplit(url)
    port = parts.port or _PORTS.get(parts.scheme, 0)
    entries = (entry.strip().lower() for entry in _variable("NO_PROXY").split(","))
    return is_loopback(url) or any(_matches(entry, parts.hostname or "", port) for entry in entries if entry)


def _variable(name: str) -> str:
    return os.environ.get(name) or os.environ.get(name.lower(), "")


def _matches(entry: str, host: str, port: int) -> bool:
    if entry == "*":
        return True
    with suppress(ValueError):
        return ip_address(host) in ip_network(entry, strict=False)
    name = entry.removesuffix(f":{port}").strip("[]")
    with suppress(ValueError):
        return ip_address(host).compressed == name
    if name.startswith((".", "*.")):  # Such an entry matches only subdomains.
        return host.endswith(name.removeprefix("*"))
    return host == name or host.endswith(f".{name}")
