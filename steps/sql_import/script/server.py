"""Provides an isolated scratch server for a script, and removes it."""

import secrets
from collections.abc import Callable, Iterator
from contextlib import closing, contextmanager
from dataclasses import replace
from typing import NamedTuple

from steps.backups.dump_format.server_schema import SYSTEM_SCHEMAS
from steps.backups.loading.indexes import ALTER_TIMEOUT_SECONDS
from steps.backups.loading.rows import Target
from steps.backups.restoring.primary import find_primary
from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.scratch.dump import RunDump
from steps.backups.scratch.likeness import copy_settings
from steps.backups.scratch.records import VerificationRequest, now
from steps.clients.mysql.connection import Connection, query, session
from steps.clients.s3.bucket import Bucket
from steps.cluster.locks import journal
from steps.cluster.locks.record import ClusterLock
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.core.errors import StepError
from steps.core.log import log

ACCOUNT = "tiphys_script"
_RIGHTS = (
    "SELECT, INSERT, UPDATE, DELETE, CREATE, DROP, REFERENCES, INDEX, ALTER, CREATE TEMPORARY TABLES, LOCK TABLES,"
    " EXECUTE, CREATE VIEW, SHOW VIEW, CREATE ROUTINE, ALTER ROUTINE, EVENT, TRIGGER"
)
_FIXED = (
    "partial_revokes = 1, log_bin_trust_function_creators = 1, innodb_flush_log_at_trx_commit = 0, init_connect = '',"
    " sql_require_primary_key = 0, sql_generate_invisible_primary_key = 0, max_error_count = 65535"
)


class ImportDump(RunDump):
    runbook = "import-sql"
    reserved_mib = 60


class Scratch(NamedTuple):
    """The resources for a script. `start` returns an empty server of the given MySQL version."""

    start: Callable[[str], Target]
    dump: ImportDump


def configure(admin: Connection, live: Connection) -> None:
    """Give the scratch server the cluster's settings and time zones, and an account without rights on the server."""
    query(admin, "SET sql_log_bin = 0")
    copy_settings(live, admin)
    query(admin, f"SET innodb_strict_mode = DEFAULT, GLOBAL {_FIXED}")
    scratch_cluster.stop_events(admin)
    query(admin, f"CREATE USER {ACCOUNT} IDENTIFIED BY RANDOM PASSWORD")
    query(admin, f"GRANT {_RIGHTS}, SESSION_VARIABLES_ADMIN ON *.* TO {ACCOUNT}")
    for schema in set(SYSTEM_SCHEMAS) - {"information_schema", "performance_schema"}:
        query(admin, f"REVOKE {_RIGHTS} ON {schema}.* FROM {ACCOUNT}")
    query(admin, f"REVOKE SELECT, INSERT, UPDATE, DELETE, DROP ON performance_schema.* FROM {ACCOUNT}")


@contextmanager
def script_connection(server: Target, admin: Connection, schema: str) -> Iterator[Connection]:
    """Open a session that cannot turn binary logging on. Group Replication therefore accepts any table."""
    account = replace(server.credentials, user=ACCOUNT, password=f"{secrets.token_urlsafe(24)}-aA1")
    query(admin, f"ALTER USER {ACCOUNT} IDENTIFIED BY %s", [account.password])
    query(admin, "SET GLOBAL local_infile = OFF")
    with session(
        server.host,
        server.port,
        account,
        what="the scratch server",
        database=schema,
        read_timeout=ALTER_TIMEOUT_SECONDS,
    ) as connection:
        query(connection, "SET NAMES utf8mb4, sql_log_bin = 0, wait_timeout = 86400")
        query(admin, f"REVOKE SESSION_VARIABLES_ADMIN ON *.* FROM {ACCOUNT}")
        yield connection


@contextmanager
def scratch_on_demand(cluster: ClusterHandle, bucket: Bucket, workflow: str) -> Iterator[Scratch]:
    """Yield the means to start a scratch cluster. If the step is killed, the exit handler or `reap` removes it."""
    name = scratch_cluster.scratch_name(cluster.name, workflow)

    def start(version: str) -> Target:
        journal.add(cluster, ClusterLock(workflow, ImportDump.runbook, now()))
        scratch_cluster.remove(cluster.kube, name, workflow)  # An earlier attempt may have run a part of the script.
        request = VerificationRequest(workflow, cluster.namespace, cluster.name, "", "", "script", now(), scratch=name)
        scratch_cluster.start_scratch(cluster.kube, replace(request, server_version=version), workflow)
        return find_primary(ClusterHandle(cluster.kube, name))

    try:
        yield Scratch(start, ImportDump(bucket, cluster.namespace, workflow))
    finally:
        try:
            remove_recorded(cluster.kube, workflow)
        except StepError as error:
            log("warning-given", message=f"The CronWorkflow reap will remove the scratch cluster {name}. {error}")


def remove_recorded(kube: client.Kube, workflow: str) -> None:
    if (entry := journal.find(kube, workflow)) and entry.lock.operation == ImportDump.runbook:
        remove_scratch(kube, entry.cluster, entry.lock)
        journal.remove(kube, workflow)


def remove_scratch(kube: client.Kube, cluster: str, lock: ClusterLock) -> None:
    scratch_cluster.remove(kube, scratch_cluster.scratch_name(cluster, lock.workflow), lock.workflow, 60)
    with closing(Bucket.from_environment()) as bucket:
        ImportDump(bucket, kube.namespace, lock.workflow).delete()
