"""The MySQLBackup pod, which dumps a cluster to S3 in MySQL Shell's format and updates the object's status.

Like Oracle's backup job, it connects with the operator's admin account, so dumps include events and triggers. The
account in the `{cluster}-backup` Secret lacks the privileges to read them. As with MySQL Shell's dumpInstance(), the
dump excludes the server's system schemas and accounts but includes the cluster metadata and the operator's accounts.
"""

import re
import sys
from collections.abc import Mapping, Sequence
from compression import zstd
from dataclasses import dataclass
from datetime import UTC, datetime
from pathlib import Path
from typing import Any

from steps.backups.dump_format import layout, server_schema
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dumping.dump import DumpOptions, write_dump
from steps.backups.dumping.snapshot import take_snapshot
from steps.clients.mysql.connection import SERVER_PORT, Credentials, unquoted
from steps.clients.mysql.tls import AnyCertificate
from steps.clients.s3.bucket import Bucket
from steps.core.errors import StepError
from steps.core.log import set_step
from steps.core.termination import skip_collection_at_exit
from tiphys.local.api.timestamps import now
from tiphys.local.containers.aws_files import InvalidAwsFiles, bucket
from tiphys.local.containers.helper import connect, log_event, options
from tiphys.local.innodbcluster.accounts import Account, account
from tiphys.local.innodbcluster.backup_spec import BackupSpec, output_name, parse_backup
from tiphys.local.innodbcluster.spec import InvalidSpec
from tiphys.local.innodbcluster.sql import Session, SqlError

BYTES_PER_CHUNK = 64 * 1000 * 1000
INDEX_INTERVAL = 1 << 20
THREADS = 4
DUMPER = "stand-in for MySQL Shell"
"""The name of the dump tool, as written to the dump's ``@.json`` file.

This name distinguishes the dump of a MySQLBackup from an unfinished Tiphys backup.
"""

_MEMBER_STATE_QUERY = """\
SELECT member_role, member_state,
       (SELECT count_transactions_remote_in_applier_queue FROM performance_schema.replication_group_member_stats
         WHERE member_id = @@server_uuid)
  FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"""


_IDENTIFIER = r"`(?:[^`]|``)*`|[^.`]+"


def _unquote(part: str) -> str:
    return unquoted(part) if part.startswith("`") else part


class NoSource(Exception):
    """No server is available to back up from. The message lists the state of each server."""


@dataclass(frozen=True)
class ShellSelection(Selection):
    """Selects objects according to dumpInstance() options, which use exact names instead of patterns."""

    options: Mapping[str, Any] | None = None

    def _option_names(self, option: str) -> set[str]:
        """Return the object names in a dumpInstance() option such as `includeTables`, without backtick quoting."""
        names = (str(name) for name in (self.options or {}).get(option) or [])
        return {".".join(_unquote(part) for part in re.findall(_IDENTIFIER, name)) for name in names}

    def schema(self, schema: str) -> bool:
        included = self._option_names("includeSchemas")
        return (not included or schema in included) and schema not in self._option_names("excludeSchemas")

    def table(self, schema: str, table: str) -> bool:
        """Return whether a table or view is included in the dump.

        `includeTables` filters a schema only if it lists at least one table of that schema.
        """
        qualified_name, included = f"{schema}.{table}", self._option_names("includeTables")
        schema_tables = {name for name in included if name.startswith(f"{schema}.")}
        return (not schema_tables or qualified_name in schema_tables) and qualified_name not in self._option_names(
            "excludeTables"
        )

    def user(self, name: str) -> bool:
        excluded = {account.partition("@")[0].strip("'\"") for account in self._option_names("excludeUsers")}
        return not name.startswith("mysql.") and name not in excluded


def pick_source(pods: Sequence[Mapping[str, Any]], admin: Account) -> tuple[str, str]:
    """Return the pod name and address of the server to back up.

    The ONLINE secondary with the shortest applier queue is preferred. The primary is the fallback.

    Raises:
        NoSource: No server is ONLINE.
    """
    candidates, states = [], []
    for pod in pods:
        name, address = str(pod["metadata"]["name"]), str((pod.get("status") or {}).get("podIP") or "")
        if not address or pod["metadata"].get("deletionTimestamp"):
            continue
        try:
            with Session(admin.user, admin.password, address=address) as session:
                rows = session.rows(_MEMBER_STATE_QUERY)
        except SqlError as error:
            states.append(f"{name} is not responding (error {error.errno})")
            continue
        role, state, queue_length = rows[0] if rows else ("", "OFFLINE", 0)
        states.append(f"{name} {state} {role}")
        if state == "ONLINE":
            candidates.append((role != "SECONDARY", int(queue_length or 0), name, address))
    if not candidates:
        raise NoSource(f"no ONLINE server to back up from: {'; '.join(states) or 'no pods'}")
    _, _, name, address = min(candidates)
    return name, address


def dump(target: Bucket, prefix: str, spec: BackupSpec, source: tuple[str, str], admin: Account, namespace: str) -> int:
    """Write the dump and return the number of rows.

    Raises:
        StepError: A MySQL or S3 operation failed, or the prefix is not empty.
    """
    if target.keys(prefix):
        raise StepError(f"Cannot write the dump to s3://{target.name}/{prefix} because the prefix is not empty")
    pod, address = source
    credentials = Credentials(admin.user, admin.password, AnyCertificate())  # Like MySQL Shell, verify nothing.
    threads = int(spec.options.get("threads") or THREADS)
    size = int(spec.options.get("bytesPerChunk") or BYTES_PER_CHUNK)
    system_schemas = tuple(
        name for name in server_schema.SYSTEM_SCHEMAS if not name.startswith(("mysql_innodb_", "tiphys"))
    )
    selection = ShellSelection(options=spec.options, system_schemas=system_schemas)
    # As with MySQL Shell, events dumped from a secondary keep the status DISABLE ON REPLICA.
    dump_options = DumpOptions(spec.output, spec.cluster, namespace, pod, selection, frozenset(), size, dumper=DUMPER)
    with take_snapshot(address, SERVER_PORT, credentials, threads, what=pod) as snapshot:
        manifest = write_dump(target, prefix, snapshot, dump_options)
    for key in (prefix + name for name in manifest.files if name.endswith(layout.EXTENSION)):
        target.put(key + layout.SUFFIX, chunk_index(zstd.decompress(target.get(key))))
    return manifest.rows


def chunk_index(rows: bytes) -> bytes:
    """Return a chunk's ``.idx`` file, which has the end of a row after about each MiB, and then the chunk's length."""
    ends = {rows.index(b"\n", offset) + 1 for offset in range(INDEX_INTERVAL, len(rows), INDEX_INTERVAL)}
    return b"".join(end.to_bytes(layout.ENTRY) for end in sorted({*ends, len(rows)}))


def main(argv: Sequence[str] | None = None) -> int:
    """Run the dump for one MySQLBackup and record the result in its status."""
    arguments = options("backup_run", argv, "backup", "files")
    set_step("operator-backup-job")
    kube = connect(arguments.home, arguments.namespace)

    def update_status(**status: Any) -> None:
        kube.patch("mysqlbackups", arguments.backup, {"status": status}, subresource="status")

    started, start = now(), datetime.now(UTC)
    obj = kube.get("mysqlbackups", arguments.backup)
    output = output_name(obj)
    update_status(status="Running", startTime=started, output=output)
    try:
        spec = parse_backup(obj, kube.cluster(obj["spec"]["clusterName"]))
        admin = account(kube.secret(f"{spec.cluster}-privsecrets"), "clusterAdminUsername", "clusterAdminPassword")
        pods = kube.servers(spec.cluster)
        source = pick_source(pods, admin)
        files = {file.name: file.read_text() for file in Path(arguments.files).iterdir() if file.is_file()}
        target = bucket(spec.place, files, connections=16)
        rows = dump(target, spec.place.folder(output), spec, source, admin, arguments.namespace)
    except (StepError, InvalidSpec, InvalidAwsFiles, NoSource, SqlError, OSError) as error:
        log_event("failed", error=str(error))
        update_status(
            status="Error", completionTime=now(), elapsedTime=_elapsed(start), message=str(error), output=output
        )
        return 1
    host = f"{source[0]}.{spec.cluster}-instances.{arguments.namespace}.svc.cluster.local"
    update_status(
        status="Completed",
        startTime=started,
        completionTime=now(),
        elapsedTime=_elapsed(start),
        output=output,
        method="dump-instance/s3",
        source=f"{admin.user}@{host}:{SERVER_PORT}",
        bucket=spec.place.bucket,
    )
    log_event("completed", output=output, rows=rows)
    return 0


def _elapsed(start: datetime) -> str:
    minutes, seconds = divmod(int((datetime.now(UTC) - start).total_seconds()), 60)
    return f"{minutes // 60:02}:{minutes % 60:02}:{seconds:02}"


if __name__ == "__main__":
    skip_collection_at_exit()
    sys.exit(main())
