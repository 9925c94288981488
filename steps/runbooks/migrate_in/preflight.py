"""Finds the obstacles to a move. It only reads."""

import re
from collections.abc import Iterator, Sequence
from fnmatch import fnmatchcase

from steps.backups.dump_format.server_schema import read_schemas
from steps.backups.dump_format.source_settings import FULL_TEXT, INITIAL
from steps.backups.dumping.snapshot import binlog_status_sql
from steps.clients.mysql.connection import QUOTED_NAME, Connection, query, quoted, unquoted
from steps.clients.mysql.name_pattern import suggestion
from steps.clients.mysql.version import series_of
from steps.cluster.health.storage import resize_advice
from steps.cluster.state.facts.values import Volume
from steps.core.advice import Advice
from steps.core.blocker import Blocker, Refusal
from steps.core.submission import submit
from steps.core.text import format_bytes, join_names
from steps.migration.blockers import cured_on_source
from steps.migration.channel import ANONYMOUS_MODES
from steps.migration.provider import is_azure, setting_obstacle
from steps.migration.source import MAX_PASSWORD_BYTES, PRIVILEGES, Schemas, SourceServer, is_replica, read_privileges
from steps.migration.table_cures import unfit_table

OLDEST = (8, 0, 21)
BYTES_PER_HOUR = 5 * 2**30
"""A low estimate of the copy's speed. The source must keep its binlogs for the whole copy, and for at least a day."""
UNSUPPORTED = "Tiphys cannot follow MariaDB, or MySQL before 8.0.21: make a dump, and load it with tiphys import"

_SIZES = "SELECT table_schema, SUM(data_length + index_length) FROM information_schema.tables GROUP BY 1"
_RDS_HOURS = "SELECT value FROM mysql.rds_configuration WHERE name = 'binlog retention hours'"
_FULL_TEXT = "SELECT DISTINCT table_schema FROM information_schema.statistics WHERE index_type = 'FULLTEXT'"


class Preflight:
    """The checks of a source against the cluster's primary. Each obstacle ends with its cure."""

    def __init__(self, server: SourceServer, source: Connection, target: Connection, schemas: Schemas) -> None:
        self.server, self.source, self.schemas = server, source, schemas
        self.theirs, self.ours = (dict(query(each, "SHOW GLOBAL VARIABLES")) for each in (source, target))
        self.version = self.theirs["version"]
        user, _, host = query(source, "SELECT CURRENT_USER()")[0][0].rpartition("@")
        self.login = f"{quoted(user)}@{quoted(host)}"
        self.privileges = read_privileges(source)
        self.size, self.replaced = (_stored_bytes(each, schemas) for each in (source, target))

    @property
    def is_supported(self) -> bool:
        return "mariadb" not in self.version.lower() and tuple(map(int, re.findall(r"\d+", self.version)[:3])) >= OLDEST

    def account(self) -> Iterator[Refusal]:
        if missing := ", ".join(name for name in PRIVILEGES if name not in self.privileges):
            yield cured_on_source("the account lacks privileges", f"GRANT {missing} ON *.* TO {self.login}")
        for (grant,) in query(self.source, "SHOW GRANTS"):
            if found := re.match(rf"REVOKE (.*?) ON ({QUOTED_NAME})", grant):
                lost = ", ".join(name for name in PRIVILEGES if name in found[1].split(", "))
                if lost and self.schemas.schema(unquoted(found[2])):
                    yield cured_on_source("a REVOKE hides objects", f"GRANT {lost} ON {found[2]}.* TO {self.login}")

    def settings(self) -> Iterator[str]:
        if max(series_of(self.version), (8, 4)) > series_of(self.ours["version"]):
            yield (
                f"the source has MySQL {self.version}, and the cluster {self.ours['version']}: upgrade the cluster to "
                "8.4 or later, and to at least the source's version"
            )
        if self.theirs["log_bin"] != "ON":
            yield "the source has no binary log: turn on log_bin, or the provider's automated backups"
        elif "REPLICATION CLIENT" in self.privileges and any(
            query(self.source, binlog_status_sql(self.source))[0][2:4]
        ):
            yield "the source filters its binary log: restart it without binlog-do-db and binlog-ignore-db"
        if "OFF" in (self.theirs.get("log_replica_updates"), self.theirs.get("log_slave_updates")) and (
            "SELECT" in self.privileges and is_replica(self.source)
        ):
            yield "the source is a replica that does not log its updates: use its primary"
        has_full_text = any(self.schemas.schema(name) for (name,) in query(self.source, _FULL_TEXT))
        for name in [*INITIAL, *(FULL_TEXT if has_full_text else ())]:
            if self.theirs.get(name) != self.ours.get(name):
                yield f"the source has {name}={self.theirs.get(name)}: deploy a new cluster with that in its mycnf"

    def replication(self, cluster: str, server_ids: Sequence[str]) -> Iterator[Refusal]:
        theirs = self.theirs
        if theirs["binlog_format"] != "ROW":
            seen = f"binlog_format is {theirs['binlog_format']}, and the clients must reconnect after it is changed"
            yield setting_obstacle(theirs, seen, "binlog_format", "ROW")
        if theirs["gtid_mode"] not in ("ON", *ANONYMOUS_MODES):
            yield setting_obstacle(
                theirs, f"the source has gtid_mode={theirs['gtid_mode']}", "gtid_mode", "OFF_PERMISSIVE"
            )
        if theirs["server_id"] == "0":
            yield setting_obstacle(theirs, "the source has server_id=0", "server_id", 1)
        elif theirs["server_id"] in server_ids:
            yield _same_server_id(cluster, theirs["server_id"])
        if not self.server.cluster and len(self.server.credentials.password.encode()) > MAX_PASSWORD_BYTES:
            yield f"replication accepts a password of at most {MAX_PASSWORD_BYTES} bytes: set a shorter one"
        hours = max(24, self.size // BYTES_PER_HOUR)
        seconds = int(theirs["binlog_expire_logs_seconds"]) or 86400 * int(theirs.get("expire_logs_days", 0))
        too_soon = "the binlogs expire too soon"
        is_purged_soon = 0 < seconds < 3600 * hours and theirs.get("binlog_expire_logs_auto_purge") != "OFF"
        is_purged_at_once = seconds == 0 and is_azure(theirs)  # Elsewhere, 0 means that binlogs never expire.
        if "SELECT" in self.privileges and query(self.source, "SHOW TABLES FROM mysql LIKE 'rds_configuration'"):
            hours = min(hours, 168)  # The maximum of RDS.
            if any(int(value or 0) < hours for (value,) in query(self.source, _RDS_HOURS)):
                yield cured_on_source(too_soon, f"CALL mysql.rds_set_configuration('binlog retention hours', {hours})")
        elif is_purged_soon or is_purged_at_once:
            yield setting_obstacle(theirs, too_soon, "binlog_expire_logs_seconds", 3600 * hours)

    def objects(self) -> Iterator[Refusal]:
        names = Schemas().on(self.source)
        for pattern in (*self.schemas.include, *self.schemas.exclude):
            if not any(fnmatchcase(name, pattern) for name in [*names, *self.schemas.system_schemas]):
                hint = suggestion([pattern], names)
                yield f"no schema matches {pattern}: include and exclude take schemas of the source.{hint}".rstrip(".")
        catalog = read_schemas(self.source, self.schemas)
        if not catalog and "SELECT" in self.privileges:
            yield "the source has no schema to copy: check its Secret, include and exclude"
        yield from filter(None, (unfit_table(self.source, table) for schema in catalog for table in schema.tables))
        views = [f"{schema.name}.{view}" for schema in catalog for view in schema.broken_views]
        if views and "SELECT" in self.privileges:
            yield f"these views are invalid: {join_names(views, 100)}; correct or drop them on the source"

    def definitions(self) -> Iterator[tuple[str, str]]:
        """Yield the name and the CREATE TABLE statement of each table that the account can read."""
        for schema in read_schemas(self.source, self.schemas) if "SELECT" in self.privileges else ():
            for table in schema.tables:
                shown = query(self.source, f"SHOW CREATE TABLE {quoted(schema.name)}.{quoted(table.name)}")
                yield f"{schema.name}.{table.name}", shown[0][1]

    def space(self, cluster: str, volumes: Sequence[Volume]) -> list[tuple[str, Advice]]:
        """Return the obstacle if a member lacks room for the tables and the binlogs of their load."""
        needed = 2 * self.size - self.replaced
        for each in volumes:
            for used, total in ((each.stored_bytes or 0, each.claimed_bytes), (each.used_bytes, each.disk_bytes)):
                if total and total - used < needed:
                    reason = f"{each.pod} has {format_bytes(max(0, total - used))} of free space, but the copy and its "
                    reason += f"binlogs need about {format_bytes(needed)}"
                    return [
                        (f"{reason}: run resize-storage", resize_advice(cluster, f"{reason}.", used + needed, total))
                    ]
        return []

    def warnings(self) -> Iterator[str]:
        if series_of(self.version) < (8, 4) < series_of(self.ours["version"]):
            yield "Oracle does not support replication from MySQL 8.0 to 9. Prefer a cluster of 8.4."


def _same_server_id(cluster: str, server_id: str) -> Blocker:
    """The operator fixes a cluster's IDs when it is created. The target of a move is empty, so it can be replaced."""
    seen = f"the source and a member of {cluster} both have the server_id {server_id}"
    name = f"{cluster[:24].rstrip('-')}-new"
    why = f"A new cluster gets its own server IDs. Add the options with which {cluster} was deployed, and move into it."
    cure = f"deploy a cluster with another name, such as {name}, and move into that one"
    return Blocker.of(seen, cure, submit("deploy-cluster", why, cluster=name))


def _stored_bytes(connection: Connection, schemas: Schemas) -> int:
    return sum(int(size or 0) for name, size in query(connection, _SIZES) if schemas.schema(name))
