"""Runs a step that goes silent while it transfers rows. Its connections stay open, as they do on a lost node."""

import signal
import sys
from pkgutil import resolve_name

from steps.clients.mysql.driver import Connection


def load_first_row(connection, *_, **__):
    connection._socket.send(connection.local_data.read(2))
    signal.raise_signal(signal.SIGSTOP)


def start_reading(connection, sql, _):
    connection.cmd_query(sql)
    signal.raise_signal(signal.SIGSTOP)


if __name__ == "__main__":
    Connection._handle_load_data_infile = load_first_row
    Connection.raw_rows = start_reading
    resolve_name(sys.argv[1])(sys.argv[2:])
