"""Tests that the wait at the end of an import or restore reports a member that has left the group."""

import pytest

from steps.cluster.state import replication_wait
from steps.cluster.state.topology import locate_members, majority_topology, read_view
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import ROOT


@pytest.mark.soak
def test_member_that_left_is_reported_until_it_rejoins(group, monkeypatch):
    addresses = {f"demo-{number}": server.address for number, server in enumerate(group)}

    def read():
        views = {pod: read_view(address, ROOT) for pod, address in addresses.items()}
        return majority_topology("demo", 3, locate_members(views, addresses), {})

    before = read()
    monkeypatch.setattr(replication_wait, "REJOIN_SECONDS", 0)
    sql(group[2], "STOP GROUP_REPLICATION")
    try:
        assert replication_wait.wait_for_members(read, before, ROOT, "") == "demo-2"
    finally:
        group[2].join()
    assert replication_wait.wait_for_members(read, before, ROOT, "") == ""
