"""Concurrent test processes never reserve the same network or port."""

import os
import subprocess
import sys

from tests.help import PROJECT
from tests.help.local.platform import HELD, free_network, free_port, is_ours, own_subnet


def test_name_reserved_by_another_process_is_unavailable() -> None:
    name = f"network-of-{os.getpid()}"
    script = f"from tests.help.local.platform import is_ours\nprint(is_ours({name!r}), flush=True)\ninput()"
    folder = str(PROJECT)
    with subprocess.Popen(
        [sys.executable, "-c", script], cwd=folder, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True
    ) as other:
        assert other.stdin and other.stdout
        assert other.stdout.readline() == "True\n"
        assert not is_ours(name)
        other.communicate("\n")
    assert is_ours(name), "a reservation ends with its process"


def test_only_the_newest_reservations_are_kept() -> None:
    names = [f"{number}-of-{os.getpid()}" for number in range(HELD + 1)]
    assert all(is_ours(name) for name in names[:HELD])
    assert not any(is_ours(name) for name in names[:HELD])
    assert is_ours(names[HELD]) and is_ours(names[0])


def test_free_network_and_free_port_reserve_their_result() -> None:
    assert not is_ours(f"network-{free_network()}") and not is_ours(f"port-{free_port()}")


def test_subnet_and_port_reservations_are_never_released() -> None:
    subnet, port = own_subnet(98), free_port()
    assert all(is_ours(f"later-{number}-of-{os.getpid()}") for number in range(HELD))
    assert own_subnet(98) == subnet
    assert not is_ours(f"subnet-{subnet.split('.')[2]}") and not is_ours(f"port-{port}")
