"""Ends the MySQL sessions of this step before it exits.

The exit closes their connections, but a server that is running a statement notices that only afterwards. Until then,
the statement keeps changing data and holding its locks.
"""

from concurrent.futures import wait
from dataclasses import replace
from functools import partial

from steps.clients.mysql.connection import NO_ROW_LIMIT, POD_ATTRIBUTE, Login, open_logins, query, session
from steps.cluster.operations.dead_sessions import MUST_FINISH
from steps.cluster.operations.kill import kill_if_connected
from steps.core import fence
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.threads import start_daemon

_SECONDS = 5.0
"""Time allowed for all servers. The step's successor ends the sessions on a server that takes longer."""

# Every account may read its own rows in these tables, and end its own sessions.
_SESSIONS = f"""
SELECT id FROM performance_schema.processlist
JOIN performance_schema.session_account_connect_attrs ON processlist_id = id
WHERE attr_name = '{POD_ATTRIBUTE}' AND SUBSTRING_INDEX(attr_value, '/', 1) = %s
  AND id <> CONNECTION_ID() AND COALESCE(info, '') NOT RLIKE '{MUST_FINISH}'
"""


def end_own_sessions(pod_uid: str) -> None:
    """End the sessions wherever this process has an open connection. It needs no API server, and never fails."""
    wait([start_daemon(partial(_end_sessions, login, pod_uid)) for login in open_logins()], _SECONDS)


def _end_sessions(login: Login, pod_uid: str) -> None:
    credentials = replace(login.credentials, eventual=True, waits_if_full=True)
    try:
        with fence.unfenced(), session(login.host, login.port, credentials) as connection:
            query(connection, f"SET SESSION {NO_ROW_LIMIT}")
            for (session_id,) in query(connection, _SESSIONS, [pod_uid]):
                kill_if_connected(connection, session_id)
    except StepError as error:
        log("own-sessions-not-ended", server=login.host, why=str(error))
