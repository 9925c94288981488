"""Checks a donor before a physical backup, and aborts a running backup that would harm the donor."""

from steps.backups.physical.protocol import Stage
from steps.backups.physical.recorder import Recorder
from steps.clients.mysql.connection import Connection, query, quoted
from steps.cluster.state.primary import is_primary_lost, is_switching_over
from steps.core.errors import Refused, Temporary
from steps.core.text import join_names

TOO_MANY_CLONES = 3634
STALL_SECONDS = 20.0
"""Maximum time that an S3 upload may stall if DDL is running, because DDL on the table being sent is blocked."""
HARMLESS_STALL_SECONDS = 50.0
"""The same limit without DDL. The donor itself gives up after the `net_write_timeout` of 60 s."""
BLOCKED_SECONDS = 20.0
"""Maximum time that the backup may block a statement on the donor.

On a secondary, a blocked statement also delays the applier.
"""
REDO_BYTES, REDO_SHARE = 1 << 30, 0.05
"""Limit on the redo log that the donor archives in its data volume during a backup.

The limit is `REDO_BYTES` or the fraction `REDO_SHARE` of the data size, whichever is larger.
"""

_OTHER_ENGINES = """
SELECT table_schema, table_name, engine FROM information_schema.tables
WHERE table_type = 'BASE TABLE' AND engine NOT IN ('InnoDB', 'PERFORMANCE_SCHEMA', 'FEDERATED')
  AND (table_schema, table_name) NOT IN (('mysql', 'general_log'), ('mysql', 'slow_log'))
"""
_ENCRYPTED = """
SELECT COUNT(*) + @@innodb_redo_log_encrypt FROM information_schema.innodb_tablespaces WHERE encryption = 'Y'
"""
_STATUS = f"""
SELECT
  COALESCE(
    (SELECT SUM(sum_error_raised) FROM performance_schema.events_errors_summary_global_by_error
     WHERE error_number = {TOO_MANY_CLONES}),
    (SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state = 'RECOVERING')),
  (SELECT variable_value FROM performance_schema.global_status WHERE variable_name = 'Innodb_redo_log_current_lsn'),
  (SELECT MIN(id) FROM information_schema.processlist WHERE state LIKE 'Waiting for clone%'),
  (SELECT MIN(id) FROM information_schema.processlist WHERE state = 'altering table')
"""
"""Query for the donor's status during a backup.

It returns four values: the number of refused clone requests, the current LSN, the ID of a thread that the clone blocks,
and the ID of a thread that is altering a table.

If the server keeps no error statistics, each recovering member counts as a refused request. Blocked threads are read
from `information_schema`, because the Performance Schema's process list does not show waits for a clone.
"""


class DonorNeeded(Temporary):
    """The backup was aborted so that another server can clone the donor."""


class DdlDelayed(Temporary):
    """The backup was aborted because it blocked DDL on the donor."""


def check_donor(connection: Connection, what: str) -> None:
    """Raise Refused if the server cannot be cloned, or if a clone would omit tables that do not use InnoDB."""
    plugin = "SELECT 1 FROM information_schema.plugins WHERE plugin_name = 'clone' AND plugin_status = 'ACTIVE'"
    if not query(connection, plugin):
        raise Refused(
            f"{what} does not have the clone plugin, which a physical backup requires. Run INSTALL PLUGIN clone "
            "SONAME 'mysql_clone.so' on it, or use method=tiphys."
        )
    lost = [
        f"{schema}.{table} ({engine})"
        for schema, table, engine in query(connection, _OTHER_ENGINES)
        # Refuse even an empty ARCHIVE table. It would be restored without its data file, which breaks the next clone.
        if engine == "ARCHIVE" or query(connection, f"SELECT 1 FROM {quoted(schema)}.{quoted(table)} LIMIT 1")
    ]
    if lost:
        raise Refused(
            f"A physical backup contains only InnoDB data, so it would lose {join_names(lost, 10)}. Convert "
            "each table with ALTER TABLE ... ENGINE=InnoDB, or use method=tiphys."
        )


def count_encrypted(connection: Connection) -> int:
    """Return the number of encrypted tablespaces. An encrypted redo log counts as one."""
    return int(query(connection, _ENCRYPTED)[0][0])


class Monitor:
    """Checks that a running backup does not harm the donor. Create the monitor before the recorder starts."""

    def __init__(self, connection: Connection, recorder: Recorder, what: str) -> None:
        self._connection, self._recorder, self._what = connection, recorder, what
        self._refused_clones, self._archive_start, _, _ = self._read()
        self._blocked: tuple[int | None, float] = (None, 0.0)

    def _read(self) -> tuple[int, int, int | None, int | None]:
        ((refused, lsn, blocked, altering),) = query(self._connection, _STATUS)
        return int(refused), int(lsn or 0), blocked, altering

    def check(self, now: float) -> None:
        """Raise an error if the backup must be aborted to protect the donor. Call this about once per second."""
        what, stages = self._what, self._recorder.stages.copy()
        refused_clones, lsn, blocked, altering = self._read()
        stall_limit = STALL_SECONDS if blocked or altering else HARMLESS_STALL_SECONDS
        if self._recorder.stalled_seconds() > stall_limit:
            raise Temporary(
                f"S3 has not accepted an upload for {stall_limit:.0f} s. The backup was aborted because waiting "
                f"would delay DDL on {what}. Check the S3 server and the network."
            )
        if stages and refused_clones > self._refused_clones:
            raise DonorNeeded(
                f"The backup was aborted because another server needs to clone {what}, which can serve only one "
                "clone at a time. Run the backup again when all members are ONLINE."
            )
        if Stage.PAGE_COPY not in stages:
            self._archive_start = lsn
        elif Stage.REDO_COPY not in stages:
            # An index build blocks until the PAGE_COPY stage ends, often in a thread that the process list omits.
            # During PAGE_COPY, treat any thread that is altering a table as blocked by the backup.
            blocked = blocked or altering
            limit = max(REDO_BYTES, REDO_SHARE * stages[Stage.FILE_COPY].estimate)
            if lsn - self._archive_start > limit:
                raise Temporary(
                    f"The backup was aborted because {what} had to keep more than {limit / 2**20:,.0f} MiB of redo in "
                    "its data volume. Back up when there are fewer writes, raise parallel, or use method=tiphys."
                )
        if is_switching_over(self._connection):
            raise Temporary(f"The backup was aborted because a switchover would wait for its clone of {what}.")
        if blocked is not None and is_primary_lost(self._connection):
            raise Temporary(f"The backup was aborted because it blocked the applier of {what} during a failover.")
        if blocked is None or blocked != self._blocked[0]:
            self._blocked = (blocked, now)
        elif now - self._blocked[1] > BLOCKED_SECONDS:
            raise DdlDelayed(
                f"The backup was aborted because it delayed a DDL statement on {what} for {BLOCKED_SECONDS:.0f} s. "
                "Run it again after the schema change."
            )
