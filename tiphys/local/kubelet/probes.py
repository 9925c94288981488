"""Startup, readiness and liveness probes for containers."""

import asyncio
import socket
from collections.abc import Awaitable, Callable
from dataclasses import dataclass
from typing import Any

import aiohttp

from steps.clients.kube.api import Object
from tiphys.local.kubelet import partition, tcp_md5
from tiphys.local.kubelet.commands import run_command
from tiphys.local.process.launch import Launch, LaunchError

Exec = Callable[[list[str]], Launch]


@dataclass(frozen=True)
class ProbedContainer:
    """The container that a probe checks.

    Attributes:
        address: The pod's IP address.
        container: The container spec, used to resolve named ports.
        command: Returns the launch settings for running a command inside the container.
    """

    address: str
    container: Object
    command: Exec


@dataclass
class Count:
    """Counts a probe's consecutive successes and failures against its thresholds."""

    success_threshold: int = 1
    failure_threshold: int = 3
    successes: int = 0
    failures: int = 0

    @classmethod
    def of(cls, probe: Object) -> Count:
        """Return a counter with the thresholds of `probe`, falling back to the Kubernetes defaults."""
        return cls(int(probe.get("successThreshold") or 1), int(probe.get("failureThreshold") or 3))

    def add(self, healthy: bool) -> bool | None:
        """Record one probe result.

        Return True if the success threshold has been reached, False if the failure threshold has been reached, and None
        otherwise.
        """
        self.successes, self.failures = (self.successes + 1, 0) if healthy else (0, self.failures + 1)
        if self.successes >= self.success_threshold:
            return True
        return False if self.failures >= self.failure_threshold else None


def port_number(container: Object, port: int | str) -> int:
    """Resolve a port number or a named container port to a number.

    Raises:
        LaunchError: The container has no port with that name.
    """
    if isinstance(port, int) or str(port).isdigit():
        return int(port)
    for item in container.get("ports") or []:
        if item.get("name") == port:
            return int(item["containerPort"])
    raise LaunchError(f"container {container['name']!r} has no port named {port!r}")


async def check(probe: Object, target: ProbedContainer) -> tuple[bool, str]:
    """Run a probe once. Return whether it succeeded and a message that describes the result."""
    seconds = float(probe.get("timeoutSeconds") or 1)
    try:
        if "exec" in probe:
            code, output = await run_command(target.command(list(probe["exec"]["command"])), seconds)
            if code is None:
                return False, f"command timed out after {seconds:g} s"
            return code == 0, output.strip()[:500] or f"exit code {code}"
        async with asyncio.timeout(seconds):
            if "tcpSocket" in probe:
                return await _tcp(probe["tcpSocket"], target)
            if "httpGet" in probe:
                return await _http(probe["httpGet"], target)
    except TimeoutError:
        return False, f"no response within {seconds:g} s"
    except (OSError, aiohttp.ClientError, LaunchError) as error:
        return False, str(error) or repr(error)
    kinds = [key for key in probe if key not in _SETTINGS]
    return False, (
        f"probe type {', '.join(kinds) or '(none)'} is not supported on the local platform; use exec, tcpSocket "
        "or httpGet"
    )


_SETTINGS = frozenset(
    (
        "initialDelaySeconds",
        "periodSeconds",
        "timeoutSeconds",
        "successThreshold",
        "failureThreshold",
        "terminationGracePeriodSeconds",
    )
)


async def watch(
    probe: Object, target: ProbedContainer, verdict: Callable[[bool, str], Awaitable[bool]], delay: bool = True
) -> None:
    """Run a probe periodically until the `verdict` callback returns False.

    Args:
        verdict: Called with the outcome and the latest message whenever a threshold is met. Returns whether to
            continue.
        delay: Whether to wait for ``initialDelaySeconds`` first. False for a container adopted after a kubelet restart.
    """
    if delay:
        await asyncio.sleep(float(probe.get("initialDelaySeconds") or 0))
    period = float(probe.get("periodSeconds") or 10)
    count = Count.of(probe)
    loop = asyncio.get_running_loop()
    while True:
        started = loop.time()
        healthy, message = await check(probe, target)
        outcome = count.add(healthy)
        if outcome is not None and not await verdict(outcome, message):
            return
        await asyncio.sleep(max(0.0, started + period - loop.time()))


def _socket(address_info: tuple[Any, ...]) -> socket.socket:
    """Create a socket for a `getaddrinfo` entry. If the target is an isolated pod, set that pod's TCP-MD5 key."""
    family, kind, protocol, _, address = address_info
    connection = socket.socket(family, kind, protocol)
    if (key := partition.keys.get(address[0])) is not None:
        tcp_md5.sign(connection, key)
    return connection


async def _tcp(action: Object, target: ProbedContainer) -> tuple[bool, str]:
    host = action.get("host") or target.address
    port = port_number(target.container, action["port"])
    with _socket((socket.AF_INET, socket.SOCK_STREAM, 0, "", (host, port))) as connection:
        connection.setblocking(False)
        await asyncio.get_running_loop().sock_connect(connection, (host, port))
    return True, f"{host}:{port} is open"


async def _http(action: Object, target: ProbedContainer) -> tuple[bool, str]:
    host = action.get("host") or target.address
    port = port_number(target.container, action["port"])
    scheme = (action.get("scheme") or "HTTP").lower()
    url = f"{scheme}://{host}:{port}/{(action.get('path') or '/').lstrip('/')}"
    headers = {item["name"]: item["value"] for item in action.get("httpHeaders") or []}
    verify = scheme != "https"  # Like the real kubelet, do not verify certificates.
    async with (
        aiohttp.ClientSession(connector=aiohttp.TCPConnector(socket_factory=_socket)) as session,
        session.get(url, headers=headers, ssl=verify, allow_redirects=False) as response,
    ):
        return 200 <= response.status < 400, f"HTTP probe of {url}: status {response.status}"
