"""Checks the analysis against the real server, and reports conflicts that the user must resolve."""

from steps.backups.binlogs.impact.analysis import Copy
from steps.backups.binlogs.impact.script import Script
from steps.clients.mysql.connection import Connection, query
from steps.clients.mysql.tokens import Name
from steps.cluster.state.restores.state import SCHEMA, read_restores
from steps.core.errors import Refused, StepError
from steps.core.log import log

MAX_SHOWN = 20
MAX_GTID_CHARACTERS = 2000
"""Maximum length of a GTID set to suggest for skip-gtid, because that parameter has a length limit."""
_UNKNOWN_XID = 1397
_PHYSICAL_BACKUP = "It was prepared before the backup, and the archive lacks that part. Restore a physical backup"


class TransactionRefused(StepError):
    """The server rejected a transaction, after applying all earlier ones. `number` is the MySQL error number."""

    def __init__(self, gtid: str, number: int, detail: str) -> None:
        cure = _PHYSICAL_BACKUP if number == _UNKNOWN_XID else "Fix the cause and run the restore again to resume it"
        super().__init__(
            f"The server rejected transaction {gtid} (error {number}): {detail.rstrip('.')}. All earlier "
            f"transactions are applied. {cure}. Alternatively, add {gtid} to skip-gtid, which loses the changes of "
            f"that transaction, or set before-gtid={gtid}, which also loses all later transactions."
        )
        self.gtid, self.number, self.detail = gtid, number, detail


def read_copy(connection: Connection, administrator: str) -> Copy:
    """Read the facts that the replay analysis needs from the server into which the backup was loaded."""
    fold_case = bool(query(connection, "SELECT @@lower_case_table_names")[0][0])
    if not (restores := read_restores(connection)):
        return Copy(administrator=administrator, fold_case=fold_case)
    last = restores[0]
    has_missing = query(connection, f"SHOW TABLES IN {SCHEMA} LIKE 'restore_missing'")
    sql = f"SELECT kind, name FROM {SCHEMA}.restore_missing WHERE restore_id = %s"
    missing = {(str(kind), str(name)) for kind, name in query(connection, sql, [last.id])} if has_missing else set()
    return Copy(administrator=administrator, invisible_key=last.invisible_key, fold_case=fold_case, missing=missing)


def log_conflicts(script: Script) -> None:
    for subject, cause in script.conflicts:
        log("conflict-found", object=subject, reason=cause.reason, transactions=cause.count)


def refuse_conflicts(script: Script) -> None:
    """Raise Refused if the restored copy would differ from the source in ways that the user did not request."""
    if not (conflicts := script.conflicts):
        return
    log_conflicts(script)
    listed = "; ".join(map(str, conflicts[:MAX_SHOWN]))
    more = f"; and {len(conflicts) - MAX_SHOWN} more (see the log)" if len(conflicts) > MAX_SHOWN else ""
    options = ["set accept-missing=true, which recovers everything else and ends with the verdict incomplete"]
    if 0 < len(gtids := str(script.conflicting)) <= MAX_GTID_CHARACTERS:
        options.append(f"add {gtids} to skip-gtid, which loses the changes of those transactions in all tables")
    options.append("set before-gtid to the first of these transactions, which loses all later transactions")
    raise Refused.because([f"the copy would differ from the source. {listed}{more}. You can {'; or '.join(options)}"])


def check_tables(connection: Connection, script: Script) -> None:
    """Raise StepError unless the server has the tables and columns that the analysis expects after the replay."""
    found = {Name(*row) for row in query(connection, "SELECT table_schema, table_name FROM information_schema.tables")}
    sql = (
        "SELECT column_name FROM information_schema.columns WHERE table_schema = %s AND table_name = %s"
        " ORDER BY ordinal_position"
    )
    wrong = [
        str(name)
        for name, columns in script.tables.items()
        if name not in found or (columns and columns != [row[0].lower() for row in query(connection, sql, name)])
    ]
    if wrong:
        raise StepError(
            f"After the replay, these tables are missing or have unexpected columns: {', '.join(wrong[:MAX_SHOWN])}. "
            "Do not rely on their rows. Recover into a new cluster that no client uses."
        )
