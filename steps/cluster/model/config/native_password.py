"""The option `mysql_native_password` of MySQL 8.4. It is not a system variable, so its value comes from its plugin."""

from steps.clients.mysql.connection import Connection, query

NATIVE_PASSWORD = "mysql_native_password"
_STATE = f"""
SELECT IF(plugin_status = 'ACTIVE', 'ON', 'OFF') FROM information_schema.plugins
WHERE plugin_name = '{NATIVE_PASSWORD}' AND @@version LIKE '8.4.%'
"""


def native_password_setting(connection: Connection) -> dict[str, str]:
    """Return the option with its value, or nothing if the server's version does not have it."""
    rows = query(connection, _STATE)
    return {NATIVE_PASSWORD: str(rows[0][0])} if rows else {}
