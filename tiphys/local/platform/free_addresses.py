"""Chooses other ports, or another network, where the usual ones are in use."""

from __future__ import annotations

import socket
from dataclasses import replace
from typing import Any

from tiphys.local.innodbcluster.names import ROUTER_RO_PORT, ROUTER_RW_PORT, SERVER_PORT
from tiphys.local.platform.addresses import LISTEN, describe_holder, is_ours, listener, listens, sockets
from tiphys.local.platform.record import STAMP
from tiphys.local.process.settings import Settings

SPARE_PORTS = range(16000, 17000)
"""Below the ports that Linux gives to outgoing connections."""
MYSQL_PORTS = (SERVER_PORT, ROUTER_RW_PORT, ROUTER_RO_PORT)
"""These cannot move: steps expect them, as on a real cluster."""


def is_free(host: str, port: int) -> bool:
    """Tell whether a server could listen at this address."""
    with socket.socket() as trial:
        trial.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            trial.bind((host, port))
        except OSError:
            return False
    return True


def with_free_ports(settings: Settings) -> Settings:
    """Move the API server and S3 off ports on which another program listens on all addresses, as k3s does.

    A listener on exactly the platform's address is another platform. Other ports do not help there, because the
    addresses of the pods would collide too.
    """
    hosts = {"api_port": settings.api_host, "api_tls_port": settings.api_host, "s3_port": settings.s3_host}
    ports: dict[str, Any] = {name: getattr(settings, name) for name in hosts}
    for name, host in hosts.items():
        # Port 0 fails only where the address does not exist, as on macOS; `startup.check` explains that.
        if is_free(host, 0) and not is_free(host, ports[name]) and not listens(host, ports[name], sockets()):
            spare = (port for port in SPARE_PORTS if port not in ports.values() and is_free(host, port))
            ports[name] = next(spare, ports[name])
    return replace(settings, **ports)


def free_webhook_port(settings: Settings) -> int:
    """Return the webhooks' port if the platform can use it, else a free one."""
    if is_free("127.0.0.1", settings.webhook_port) or is_ours(settings, "127.0.0.1", settings.webhook_port):
        return settings.webhook_port
    return next((port for port in reversed(SPARE_PORTS) if is_free("127.0.0.1", port)), settings.webhook_port)


def free_network(settings: Settings) -> int:
    """Return an unused network for a new platform. An existing one keeps its own: its objects hold addresses."""
    if (settings.home / STAMP).exists():
        return settings.network
    used = {entry.local[0] for entry in sockets() if entry.state == LISTEN}
    numbers = (*range(settings.network, 255), *range(1, settings.network))
    return next((n for n in numbers if replace(settings, network=n).api_host not in used), settings.network)


def mysql_port_conflict(settings: Settings) -> str:
    """Return why no MySQL server or Router could listen on this machine; empty if they can."""
    for port in MYSQL_PORTS:
        # No pod has the API server's address, so only a listener on all addresses is in the way here.
        if not is_free(settings.api_host, port):
            holder = describe_holder(listener(settings.api_host, port))
            return (
                f"MySQL clusters need port {port}, but another program listens on it on all addresses "
                f"(0.0.0.0:{port}{holder}); stop that program or bind it to 127.0.0.1"
            )
    return ""
