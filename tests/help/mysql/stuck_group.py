"""Makes a group of one wait forever for a member that died while joining."""

import os
import signal
import threading
import time

import pytest

from steps.clients.mysql.connection import close, query
from tests.help.backups.binlogs import sql
from tests.help.mysql.group import Server
from tiphys.local.innodbcluster.sql import SqlError


def join_and_die(left: Server, joiner: Server) -> None:
    """Kill a joining server after group communication has added it, but before it is in a membership view.

    That state lasts only milliseconds. To hit it, the joiner is paused and resumed for a few milliseconds at a time.
    """
    sql(left, "CREATE DATABASE lasting")
    sql(left, "CREATE TABLE lasting.t (id INT AUTO_INCREMENT PRIMARY KEY)")
    last_write, stop = [time.monotonic()], threading.Event()

    def write() -> None:
        connection = left.connect(read_timeout=300)
        try:
            while not stop.is_set():
                query(connection, "INSERT INTO lasting.t VALUES ()")
                last_write[0] = time.monotonic()
                time.sleep(0.01)
        except SqlError:
            pass  # the group is stopped during a write
        finally:
            close(connection)

    def join() -> None:
        connection = joiner.connect(read_timeout=300)
        with pytest.raises(SqlError):
            query(connection, "START GROUP_REPLICATION")
        close(connection)

    threads = [threading.Thread(target=each, daemon=True) for each in (write, join)]
    for thread in threads:
        thread.start()
    assert joiner.process is not None
    limit = time.monotonic() + 60
    while time.monotonic() < last_write[0] + 2:
        assert time.monotonic() < limit, "writes never stalled on the joining server"
        os.kill(joiner.process.pid, signal.SIGSTOP)
        time.sleep(0.1 if time.monotonic() < last_write[0] + 0.5 else 0.5)
        os.kill(joiner.process.pid, signal.SIGCONT)
        time.sleep(0.006)
    joiner.kill()
    stop.set()
    for thread in threads[1:]:
        thread.join(60)
