"""Tests of forcing a quorum and recovering from a stuck rejoin, with real servers."""

import threading
from contextlib import suppress
from dataclasses import replace
from pathlib import Path
from typing import Any

import pytest

from steps.clients.mysql.connection import query
from steps.cluster.state.facts import outage
from steps.cluster.state.topology import majority_topology, read_views
from tests.help.local.operator import member
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import REPLICATION, ROOT, mysql_group
from tests.help.mysql.stuck_group import join_and_die
from tests.help.waiting import eventually
from tiphys.local.innodbcluster.accounts import Account
from tiphys.local.innodbcluster.sql import SqlError
from tiphys.local.operator import group, quorum
from tiphys.local.operator.group import GroupError
from tiphys.local.operator.rejoin import RejoinAttempts


def rows(server: Any, statement: str) -> list[Any]:
    connection = server.connect()
    try:
        return [tuple(row) for row in query(connection, statement)]
    finally:
        connection.close()


@pytest.mark.soak
def test_forced_quorum_makes_a_blocked_group_writable(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    addresses = [f"{own_subnet(73)}.{n + 1}" for n in range(3)]
    admin = Account(ROOT.user, ROOT.password)
    states = "SELECT member_state, COUNT(*) FROM performance_schema.replication_group_members GROUP BY 1"
    with mysql_group(tmp_path, addresses) as servers:
        ports = {server.address: server.group_port for server in servers}
        monkeypatch.setattr(
            quorum, "seeds", lambda each: ",".join(f"127.0.0.1:{ports[address]}" for address in sorted(each))
        )
        with pytest.raises(GroupError, match="can reach 3 of 3"):
            quorum.force_quorum(addresses[0], admin)
        rows(servers[0], "CREATE DATABASE kept")
        servers[1].kill()
        servers[2].kill()
        eventually(lambda: dict(rows(servers[0], states)) == {"ONLINE": 1, "UNREACHABLE": 2}, "the loss of quorum")
        quorum.force_quorum(addresses[0], admin)
        eventually(lambda: dict(rows(servers[0], states)) == {"ONLINE": 1}, "a group of one member")
        rows(servers[0], "CREATE DATABASE after_it")
        assert rows(servers[0], "SELECT @@group_replication_force_members") == [("",)]


@pytest.mark.soak
def test_bootstrap_clears_a_leftover_force_members_setting(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    addresses = [f"{own_subnet(75)}.{n + 1}" for n in range(2)]
    admin, recovery = Account(ROOT.user, ROOT.password), Account(REPLICATION.user, REPLICATION.password)
    with mysql_group(tmp_path, addresses) as (left, dead):
        for module in (quorum, group):
            monkeypatch.setattr(module, "seeds", lambda _: f"127.0.0.1:{left.group_port}")
        # Simulate an operator that is killed before it clears the forced member list.
        monkeypatch.setattr(quorum, "_clear_forced_members", lambda *_: None)
        dead.kill()

        def try_to_force() -> bool:
            # `force_quorum` fails until the survivor notices that the killed member is gone.
            with suppress(GroupError):
                quorum.force_quorum(left.address, admin)
                return True
            return False

        eventually(try_to_force, "the quorum to be forced", interval=0.1)
        forced = "SELECT @@group_replication_force_members"
        assert rows(left, forced) == [(f"127.0.0.1:{left.group_port}",)]
        group.leave(left.address, admin)
        ((name,),) = rows(left, "SELECT @@group_replication_group_name")
        group.bootstrap(left.address, admin, recovery, name)
        assert rows(left, forced) == [("",)]


# The driver does not close the socket of a lost connection, which causes a warning during garbage collection.
@pytest.mark.filterwarnings("ignore::pytest.PytestUnraisableExceptionWarning", "ignore::ResourceWarning")
@pytest.mark.soak
def test_group_stuck_on_an_old_incarnation_is_detected_and_restarts_without_loss(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    addresses = [f"{own_subnet(74)}.{n + 1}" for n in range(2)]
    admin, recovery = Account(ROOT.user, ROOT.password), Account(REPLICATION.user, REPLICATION.password)
    members = "SELECT member_host, member_state FROM performance_schema.replication_group_members"
    with mysql_group(tmp_path, addresses) as (left, joiner):
        ports = {server.address: server.group_port for server in (left, joiner)}
        monkeypatch.setattr(group, "seeds", lambda each: ",".join(f"127.0.0.1:{ports[address]}" for address in each))
        group.leave(joiner.address, admin)
        join_and_die(left, joiner)
        joiner.start()
        joiner.wait()
        assert rows(left, members) == [(left.address, "ONLINE")]
        with pytest.raises(SqlError, match="4118|majority"):
            rows(left, f"SET GLOBAL group_replication_force_members='127.0.0.1:{left.group_port}'")
        monkeypatch.setattr(outage, "STUCK_SECONDS", 1)

        def is_reported_as_stuck() -> bool:
            topology = majority_topology("demo", 2, *read_views({"demo-0": left.address}, ROOT))
            return outage.is_stuck_alone(topology, ROOT, 5.0)

        assert not is_reported_as_stuck()

        def try_to_join() -> None:
            with pytest.raises(SqlError):
                group.join(joiner.address, admin, recovery, [left.address], False)

        trying = threading.Thread(target=try_to_join, daemon=True)
        trying.start()
        eventually(is_reported_as_stuck, "check-cluster to notice")
        joiner.kill()  # Kill the joiner, because its attempt would take a minute to time out.
        trying.join(60)
        joiner.start()
        acknowledged = rows(left, "SELECT COUNT(*) FROM lasting.t")
        # Kill the server, because a clean stop takes over a minute.
        left.kill()
        left.start()
        left.wait()
        ((name,),) = rows(left, "SELECT @@group_replication_group_name")
        group.bootstrap(left.address, admin, recovery, name)
        joiner.wait()
        RejoinAttempts().join(replace(member(1), address=joiner.address), admin, recovery, [left.address], False)
        assert rows(left, "SELECT COUNT(*) FROM lasting.t") == acknowledged
