"""Implement `spec.initDB` by loading a dump or a clone into a cluster's first server before the group is created.

A load matches MySQL Shell's loadDump() as called by Oracle's sidecar. The load uses the operator's admin account,
is written to the binary log, skips accounts unless `loadUsers` is set, and ignores ``tiphys.json``. Unlike Oracle's
sidecar, this module uses the Tiphys loader, which records the load in the `tiphys` schema.
"""

from collections.abc import Mapping
from typing import Any

from steps.backups.dump_format import layout
from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.dump_format.source import S3Source, Source, Stream
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import SERVER_PORT, Credentials
from steps.clients.mysql.tls import AnyCertificate
from steps.core.polling import poll
from tiphys.local.containers.aws_files import bucket
from tiphys.local.innodbcluster.accounts import Account, admin_statements, create_local, recovery_statements
from tiphys.local.innodbcluster.backup_spec import CloneSpec, InitSpec
from tiphys.local.innodbcluster.metadata import SCHEMA
from tiphys.local.innodbcluster.sql import Session, SqlError

THREADS = 4
RUN = "spec.initDB"
NO_SUPERVISOR = "local.tiphys.dev/no-supervisor"
"""InnoDBCluster annotation that simulates a server image in which mysqld cannot restart itself after a clone."""
RESTART_FAILED = 3707
CLONE_SECONDS, RESTART_SECONDS = 24 * 3600, 120


class ShellSource:
    """A view of a dump that contains only the files that MySQL Shell would load.

    ``tiphys.json`` is always hidden. The file with the user accounts is hidden unless `users` is true.
    """

    def __init__(self, inner: Source, users: bool) -> None:
        self.inner, self.place = inner, inner.place
        self._hidden = {MANIFEST} if users else {MANIFEST, layout.USERS_SQL}

    def files(self) -> Mapping[str, int]:
        """Return the size of each dump file by name, except for the hidden files."""
        return {name: size for name, size in self.inner.files().items() if name not in self._hidden}

    def open(self, name: str) -> Stream:
        return self.inner.open(name)


def load_dump(address: str, spec: InitSpec, files: Mapping[str, str], admin: Account) -> int:
    """Load the dump into the server at `address` and return the number of rows.

    If the process is killed, the data loaded so far is kept.

    Raises:
        InvalidAwsFiles: The AWS files in the Secret are invalid.
        StepError: The dump is corrupt, or its schemas already exist.
        SqlError: The server is not responding.
    """
    threads = int(spec.options.get("threads") or THREADS)
    dump_bucket = bucket(spec.place, files, connections=threads + 8)
    credentials = Credentials(admin.user, admin.password, AnyCertificate())  # Like MySQL Shell, verify nothing.
    try:
        with Session(admin.user, admin.password, address=address) as session:
            # Enable writes for the load. A server is read-only until it joins its group.
            session.run("SET GLOBAL super_read_only=OFF", "SET GLOBAL read_only=OFF")
        dump = S3Source(dump_bucket, spec.place.folder(), by_address=True)
        source = ShellSource(dump, bool(spec.options.get("loadUsers")))
        restored = restore_from(
            source,
            Target(address, credentials, SERVER_PORT),
            name=spec.place.prefix.rpartition("/")[2],
            only=[],
            parallel=threads,
            # Use a fixed workflow name, so that a restarted sidecar can detect that the load has already finished.
            workflow=RUN,
        )
        with Session(admin.user, admin.password, address=address) as session:
            session.run("SET GLOBAL super_read_only=ON")
        return restored.rows
    finally:
        dump_bucket.close()


def clone(address: str, spec: CloneSpec, password: str, admin: Account) -> bool:
    """Replace the server's data with a clone of the donor. Return False if CLONE fails with error 3707.

    Error 3707 means that all data was copied, but mysqld could not restart itself. The kubelet then restarts mysqld.

    Raises:
        SqlError: The clone failed.
    """
    with Session(admin.user, admin.password, address=address, read_seconds=CLONE_SECONDS) as session:
        donor = f"{spec.host}:{spec.port}"
        if ("Completed", donor) in session.rows("SELECT state, source FROM performance_schema.clone_status"):
            return True
        session.run("SET GLOBAL super_read_only=OFF", "SET GLOBAL read_only=OFF")
        session.rows("SET GLOBAL clone_valid_donor_list=%s", (donor,))
        try:
            session.rows("CLONE INSTANCE FROM %s@%s:%s IDENTIFIED BY %s", (spec.user, spec.host, spec.port, password))
        except SqlError as error:
            if error.errno != RESTART_FAILED:
                raise
            return False
    return True


def finish_clone(address: str, root: Account, admin: Account, recovery: Account) -> None:
    """Wait for the cloned server to restart, then set up the operator's accounts and drop the donor's metadata.

    Like Oracle's sidecar, this function logs in with the new cluster's root password and does not reset that password.
    If the donor's operator and Router accounts have other names, they remain, with their passwords.

    Raises:
        SqlError: The donor has a different root password, or the server did not restart.
    """
    for _ in (attempts := poll(RESTART_SECONDS, interval=0.5)):
        try:
            with Session(root.user, root.password, address=address, read_seconds=60) as session:
                if not session.rows(f"SHOW SCHEMAS LIKE '{SCHEMA}'") and session.rows("SELECT @@read_only") == [(0,)]:
                    continue  # Keep waiting until the server has restarted with the cloned data.
                create_local(session, recovery_statements(recovery))
                session.run("SET GLOBAL super_read_only=OFF")
                session.run_each(admin_statements(admin))
                return session.run(f"DROP SCHEMA IF EXISTS {SCHEMA}", "SET GLOBAL super_read_only=ON")
        except SqlError as error:
            if error.errno == 1045 or attempts.expired:
                raise
    raise SqlError("the server did not restart after the clone")


def needs_dump(cluster: Mapping[str, Any], pod: str) -> bool:
    """Return whether `pod` must load the `initDB` dump. Only pod 0 does, and only if the cluster was never ONLINE."""
    created = (cluster.get("status") or {}).get("createTime")
    return pod.endswith("-0") and not created and bool((cluster.get("spec") or {}).get("initDB"))
