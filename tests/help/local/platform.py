"""Helpers for tests of the local platform: free networks and ports, home directories, and processes."""

import functools
import os
import random
import signal
import socket
import subprocess
import sys
from collections import deque
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

from tiphys.local.platform.free_addresses import is_free
from tiphys.local.platform.supervisor import part_environment
from tiphys.local.process.processes import end, of_platform
from tiphys.local.process.settings import Settings

PATIENCE = 60.0
"""Timeout in seconds. It is long because CI runs other tests and builds at the same time."""

NETWORKS = range(100, 250)
HELD = 12
"""Maximum number of temporary reservations per process. Beyond that, the oldest one is released."""

NO_PUBLIC_CAS = {"SSL_CERT_FILE": os.devnull}
"""Environment for a component that connects only to this machine. Importing aiohttp loads the system's CAs twice."""

_held: deque[int] = deque()


def program_on_path(folder: Path, name: str, says: str) -> None:
    """Create an executable `name` in `folder` that prints the string `says`."""
    folder.mkdir(exist_ok=True)
    (folder / name).write_text(f"#!/bin/sh\necho '{says}'\n")
    (folder / name).chmod(0o755)


def is_ours(what: str, *, until_exit: bool = False) -> bool:
    """Reserve the name `what` for this process. Return False if it is already reserved on this machine.

    Tests reserve addresses this way instead of trying to bind them. Another test's address looks free while its server
    is starting or restarting.
    """
    with socket.socket(socket.AF_UNIX) as mark:
        try:
            # Use an abstract socket as the lock, because the kernel releases it when the process exits.
            mark.bind(f"\0tiphys-tests-{what}")
        except OSError:
            return False
        descriptor = mark.detach()
    if not until_exit:
        _held.append(descriptor)
    if len(_held) > HELD:
        os.close(_held.popleft())
    return True


def own_subnet(network: int) -> str:
    """Return the subnet prefix `127.NETWORK.N`, where N is unique to this test process."""
    assert network < NETWORKS.start, f"networks from {NETWORKS.start} on belong to the platforms that tests start"
    return f"127.{network}.{_subnet_number()}"


@functools.cache
def _subnet_number() -> int:
    # Avoid the subnets that a developer's own platform may use.
    # A platform numbers its node subnets from 1, and uses subnet 200 for Services.
    for number in random.sample(range(20, 190), 170):
        if is_ours(f"subnet-{number}", until_exit=True):
            return number
    raise AssertionError("no subnet is free")


def free_network() -> int:
    """Reserve and return a number N for which no local platform uses the network 127.N.0.0/16."""
    for number in random.sample(NETWORKS, len(NETWORKS)):
        if is_ours(f"network-{number}") and is_free(f"127.{number}.0.1", 6443) and is_free(f"127.{number}.0.2", 7070):
            return number
    raise AssertionError("no network number is free")


def free_port() -> int:
    return free_ports(1)[0]


def free_ports(count: int) -> list[int]:
    """Reserve and return unused TCP ports on 127.0.0.1.

    The ports are below the kernel's ephemeral range (32768 and up), so that an outgoing connection cannot take a port
    before the test's server binds it.
    """
    found = []
    for port in random.sample(range(10_000, 13_000), 100):
        if is_ours(f"port-{port}", until_exit=True) and is_free("127.0.0.1", port):
            found.append(port)
        if len(found) == count:
            return found
    raise AssertionError(f"fewer than {count} ports are free")


def new_home(folder: Path) -> Settings:
    settings = Settings(folder, network=free_network(), webhook_port=free_port())
    settings.save()
    return settings


@contextmanager
def running(module: str, settings: Settings, **environment: str) -> Iterator[subprocess.Popen[bytes]]:
    """Run a platform component, and afterwards stop all processes of that platform."""
    log = settings.home / f"{module}.log"
    trust = {} if module == "tiphys.local.s3" else NO_PUBLIC_CAS  # The S3 component may download versitygw's source.
    with log.open("ab") as output:
        process = subprocess.Popen(
            [sys.executable, "-m", module, "--home", str(settings.home)],
            stdout=output,
            stderr=output,
            env={**part_environment(settings.home), **trust, **environment},
            cwd=settings.home,
        )
    try:
        yield process
    finally:
        if process.poll() is None:
            process.send_signal(signal.SIGTERM)
            try:
                process.wait(PATIENCE)
            except subprocess.TimeoutExpired:
                process.kill()
                process.wait()
        clean(settings.home)


def clean(home: Path) -> None:
    left = end(lambda: of_platform(home), 10.0)
    assert not left, f"still running: {left}"


def tool(home: Path, *words: str, **environment: str) -> subprocess.CompletedProcess[str]:
    """Run the `tiphys` command in a separate process."""
    return subprocess.run(
        [sys.executable, "-m", "tiphys.cli", "--home", str(home), *words],
        capture_output=True,
        text=True,
        env={**os.environ, **environment},
        timeout=180,
    )
