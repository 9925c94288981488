"""Tests of how the local platform handles addresses that are already in use."""

import os
import socket
from dataclasses import replace
from pathlib import Path

import pytest

from tests.help.local.platform import free_network
from tests.help.local.taken_port import taken_port
from tiphys.local.platform import free_addresses
from tiphys.local.platform.record import write_format
from tiphys.local.process.settings import Settings


def test_only_ports_in_use_are_changed(tmp_path: Path) -> None:
    with taken_port() as port:
        settings = Settings(tmp_path, free_network(), api_port=port, api_tls_port=port)
        moved = free_addresses.with_free_ports(settings)
    assert len({port, moved.api_port, moved.api_tls_port}) == 3
    assert replace(moved, api_port=port, api_tls_port=port) == settings


def test_only_a_new_platform_moves_to_a_free_network(tmp_path: Path) -> None:
    settings = Settings(tmp_path, free_network())
    with socket.create_server((settings.api_host, settings.api_port)):
        assert free_addresses.with_free_ports(settings) == settings
        assert free_addresses.free_network(settings) != settings.network
        write_format(tmp_path)
        assert free_addresses.free_network(settings) == settings.network


def test_mysql_port_conflicts_only_with_a_wildcard_listener(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    with taken_port() as port:
        monkeypatch.setattr(free_addresses, "MYSQL_PORTS", (port,))
        conflict = free_addresses.mysql_port_conflict(Settings(tmp_path))
    assert f"0.0.0.0:{port}" in conflict and str(os.getpid()) in conflict
    with socket.create_server(("127.0.0.1", port)):
        assert not free_addresses.mysql_port_conflict(Settings(tmp_path))
