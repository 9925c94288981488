"""The test application's use of the MySQL driver."""

import ssl

from mysql.connector.connection import MySQLConnection

_TLS = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
_TLS.check_hostname = False
_TLS.verify_mode = ssl.CERT_NONE


class Connection(MySQLConnection):
    """A connection with a shared TLS context, which accepts any certificate, as the driver does by default.

    The driver would read the system's CAs for each connection. If all clients reconnect at once on a busy machine,
    that adds seconds to the outage.
    """

    def _get_connection(self):
        socket = super()._get_connection()
        socket.build_ssl_context = lambda *_, **__: _TLS
        return socket


def execute(connection, statement):
    """Run a statement without a cursor, whose creation pings the server and so hides the error of a closed session."""
    connection.cmd_query(statement)
    return connection.get_rows()[0] if connection.unread_result else []
