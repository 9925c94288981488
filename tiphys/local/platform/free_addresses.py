"""Choose other ports or another loopback network for the platform if the defaults are in use."""

import socket
from dataclasses import replace
from typing import Any

from tiphys.local.innodbcluster.names import ROUTER_RO_PORT, ROUTER_RW_PORT, SERVER_PORT
from tiphys.local.platform.addresses import LISTEN, describe_holder, is_ours, listener, listens, sockets
from tiphys.local.platform.record import STAMP
from tiphys.local.process.settings import Settings

SPARE_PORTS = range(16000, 17000)
"""Ports to use if a default port is taken. They are below the Linux ephemeral port range."""
MYSQL_PORTS = (SERVER_PORT, ROUTER_RW_PORT, ROUTER_RO_PORT)
"""MySQL ports, which cannot be changed because steps expect the same ports as on a real cluster."""


def is_free(host: str, port: int) -> bool:
    """Return whether a server could bind to the given address."""
    with socket.socket() as test_socket:
        test_socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        try:
            test_socket.bind((host, port))
        except OSError:
            return False
    return True


def with_free_ports(settings: Settings) -> Settings:
    """Return the settings, with fallback ports for the API server and S3 if their ports are taken on 0.0.0.0.

    Another program, such as k3s, may be listening there. A port is kept if its listener is bound to the platform's
    exact address, which means that another platform uses the same network. Changing the port would not help in that
    case, because the pod addresses would still collide.
    """
    hosts = {"api_port": settings.api_host, "api_tls_port": settings.api_host, "s3_port": settings.s3_host}
    ports: dict[str, Any] = {name: getattr(settings, name) for name in hosts}
    for name, host in hosts.items():
        # Binding to port 0 tests that the IP address exists. `startup.check` reports a missing one, as on macOS.
        if is_free(host, 0) and not is_free(host, ports[name]) and not listens(host, ports[name], sockets()):
            spare = (port for port in SPARE_PORTS if port not in ports.values() and is_free(host, port))
            ports[name] = next(spare, ports[name])
    return replace(settings, **ports)


def free_webhook_port(settings: Settings) -> int:
    """Return the configured webhook port if the platform can use it, or otherwise a free port."""
    if is_free("127.0.0.1", settings.webhook_port) or is_ours(settings, "127.0.0.1", settings.webhook_port):
        return settings.webhook_port
    return next((port for port in reversed(SPARE_PORTS) if is_free("127.0.0.1", port)), settings.webhook_port)


def free_network(settings: Settings) -> int:
    """Return an unused network number (the N in 127.N.0.0/16) for a new platform.

    An existing platform keeps its network, because its stored objects contain addresses from that network.
    """
    if (settings.home / STAMP).exists():
        return settings.network
    used = {entry.local[0] for entry in sockets() if entry.state == LISTEN}
    numbers = (*range(settings.network, 255), *range(1, settings.network))
    return next((n for n in numbers if replace(settings, network=n).api_host not in used), settings.network)


def mysql_port_conflict(settings: Settings) -> str:
    """Return an error message if another program is using a MySQL or Router port, and an empty string otherwise."""
    for port in MYSQL_PORTS:
        # Bind to the API server's IP address. No pod uses it, so the bind fails only if a program listens on 0.0.0.0.
        if not is_free(settings.api_host, port):
            holder = describe_holder(listener(settings.api_host, port))
            return (
                f"MySQL clusters need port {port}, but another program is listening on that port on all addresses "
                f"(0.0.0.0:{port}{holder}). Stop that program or bind it to 127.0.0.1"
            )
    return ""
