"""A step that holds locks in two sessions, of which one is idle and the other runs a statement that takes hours.

The arguments are the step's role, the server's address and the length of the lease in seconds.
"""

import sys
import time

from steps.clients.kube import heartbeat
from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.core import fence
from steps.core.declare import step
from steps.core.threads import start_daemon
from tests.help.mysql.group import ROOT

# Unlike SLEEP, a join does not notice that its client is gone.
ENDLESS = "UPDATE fenced.busy SET n = (SELECT COUNT(*) FROM {})".format(
    ", ".join(f"(SELECT DISTINCT id FROM information_schema.collations) AS t{number}" for number in range(5))
)


def work() -> None:
    with (
        session(address, SERVER_PORT, ROOT) as idle,
        session(address, SERVER_PORT, ROOT, read_timeout=None) as busy,
        session(address, SERVER_PORT, ROOT) as writer,
    ):
        query(idle, "LOCK TABLES fenced.idle WRITE")
        statement = start_daemon(lambda: query(busy, ENDLESS))
        while not statement.done():
            query(writer, "UPDATE fenced.counter SET n = n + 1")
            time.sleep(0.1)
        raise AssertionError("the statement has ended")


if __name__ == "__main__":
    role, address, lease = sys.argv[1:]
    fence.LEASE_SECONDS = float(lease)
    heartbeat.VERIFY_SECONDS = 0.5
    step("locking", role)(work).main([])
