"""Tests of detecting unfinished restores and recoveries on a real server."""

from steps.backups.loading import state as restore_state
from steps.backups.recovery import run as recovery
from steps.backups.status.binlog_checks import judge_recovery
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.cluster.state.facts.read_facts import open_restores
from steps.cluster.state.facts.read_servers import read_server
from steps.cluster.state.facts.values import OpenRestore
from steps.cluster.state.restores.recovery import CHANNEL, RecoveryState
from steps.cluster.state.restores.state import LOCK
from tests.help.mysql.group import ROOT, Server
from tests.help.waiting import eventually


def test_unfinished_restore_is_found_with_its_running_state(server: Server) -> None:
    with session(server.address, SERVER_PORT, ROOT, what="server") as connection:
        assert open_restores(connection) == []
        for statement in restore_state._TABLES:
            query(connection, statement)
        query(connection, "CREATE SCHEMA half")
        columns = "id, backup, fingerprint, names, tables, invisible_key, phase, workflow, gtids"
        for number, phase in enumerate(("rows", "done")):
            query(
                connection,
                f"INSERT INTO tiphys.restores ({columns})"
                " VALUES (%s, 's3://b/x/', 'f', '[\"half\"]', '[]', 0, %s, 'restore-1', '')",
                [str(number), phase],
            )
        assert open_restores(connection) == [OpenRestore("s3://b/x/", "rows", "restore-1", running=False)]
        with session(server.address, SERVER_PORT, ROOT, what="server") as worker:
            query(worker, "SELECT GET_LOCK(%s, 1)", [LOCK])
            assert open_restores(connection)[0].running
        query(connection, "UPDATE tiphys.restores SET phase = 'damaged' WHERE id = '0'")
        assert [restore.phase for restore in open_restores(connection)] == ["damaged"]
        query(connection, "DROP SCHEMA half")  # That is the advice of check-cluster.
        eventually(lambda: open_restores(connection) == [])
        query(connection, "UPDATE tiphys.restores SET phase = 'swap' WHERE id = '0'")
        assert [restore.phase for restore in open_restores(connection)] == ["swap"]
        query(connection, "UPDATE tiphys.restores SET phase = 'done'")
        assert open_restores(connection) == []


def test_unfinished_recovery_and_its_channel_are_found(server: Server) -> None:
    def found() -> dict[str, str]:
        return {item.check: item.severity for item in judge_recovery([read_server(connection, "demo-0")])}

    with session(server.address, SERVER_PORT, ROOT, what="server") as connection:
        state = RecoveryState(backup="b", workflow="restore-1", settings={})
        state.save(connection)
        query(connection, f"CHANGE REPLICATION SOURCE TO SOURCE_HOST = %s FOR CHANNEL '{CHANNEL}'", [server.address])
        query(connection, "SELECT GET_LOCK(%s, 1)", [recovery.LOCK])
        assert found() == {"recovery": "ok"}
        query(connection, "SELECT RELEASE_ALL_LOCKS()")
        assert found() == {"recovery": "warning", "recovery channel": "warning"}
        state.done = True
        state.save(connection)
        (leftover,) = judge_recovery([read_server(connection, "demo-0")])
        for statement in leftover.run.removeprefix("on each of these servers, run: ").split(";"):
            query(connection, statement)
        assert found() == {}
        query(connection, "DROP TABLE tiphys.recovery")
