"""The `sidecar` container, which creates the server's local accounts, marks the pod as configured and sleeps."""

import os
import pwd
import signal
import sys
import time
from collections.abc import Sequence

from steps.clients.kube.api import Object
from tiphys.local.api.objects import condition
from tiphys.local.containers.helper import PodsKube, connect, log_event, options, sleep_forever
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import (
    Account,
    account,
    admin_statements,
    create_local,
    follows_9_3,
    local_statements,
    recovery_statements,
    root_account,
)
from tiphys.local.innodbcluster.metadata import SCHEMA
from tiphys.local.innodbcluster.sql import Session, SqlError
lazy from tiphys.local.containers import init_db
lazy from tiphys.local.innodbcluster.backup_spec import CloneSpec, parse_init

_HAS_METADATA = f"SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = '{SCHEMA}'"
# Every local server starts read-only. One of Oracle's operator does so only if it has been a member.
_IS_READ_ONLY = (
    "SELECT 1 FROM performance_schema.persisted_variables"
    " WHERE variable_name = 'super_read_only' AND variable_value = 'ON' AND @@super_read_only"
)

CONFIGURED = "configured already"
EARLIER_DATA = "data of an earlier cluster"
"""The value that `configure` returns for a server that still has the data and accounts of an earlier cluster."""

_READ_ONLY = 1290
_DENIED = (1045, 1130, 1698)
"""MySQL error codes for access denied, host not allowed to connect, and access denied without a password."""


class ServerNotReady(Exception):
    """The server cannot be configured yet. The caller should retry."""


def configure(address: str, socket: str, root: Account, admin: Account, recovery: Account) -> str:
    """Create the server's local accounts if they are missing, and return a description of the server's prior state.

    A server is new if root can log in through the socket without a password.

    As with Oracle's operator (`bootstrap` in sidecar_main.py), a server that has cluster metadata is not set up. If the
    metadata is that of an earlier cluster, the operator cannot log in. Only the recovery account gets a new password,
    because MySQL Shell always resets that. Old data without metadata gets the operator's account, and root keeps its
    old password. That fails on a read-only server, such as one of a dissolved cluster.

    Raises:
        ServerNotReady: The server is not responding yet, or cannot be modified in its current state.
        SqlError: The server is read-only, and has no metadata.
    """
    has_account = _accepts(address, admin)
    system_user = pwd.getpwuid(os.geteuid()).pw_name
    for user in ("root", names.LOCAL_ROOT):
        try:
            with Session(user, "", socket=socket, read_seconds=30) as session:
                if user == "root" and not has_account:
                    create_local(session, local_statements(root, admin, recovery, system_user))
                    return "fresh data"
                return _configure_used_server(session, admin, recovery, has_account=has_account)
        except SqlError as error:
            if error.errno == _READ_ONLY:
                raise
            if error.errno not in _DENIED:
                raise ServerNotReady(f"configuring the server as {user} failed: {error}") from error
    if has_account:
        return CONFIGURED
    raise ServerNotReady(
        f"access is denied for {admin.user}, root and {names.LOCAL_ROOT}, so the data directory belongs to another "
        "server. Delete the data in the PersistentVolumeClaim or restore its accounts"
    )


def _accepts(address: str, account: Account) -> bool:
    try:
        with Session(account.user, account.password, address=address):
            return True
    except SqlError as error:
        if error.errno not in _DENIED:  # The server is still starting.
            raise ServerNotReady(f"mysqld is not responding: {error}") from error
        return False


def _configure_used_server(session: Session, admin: Account, recovery: Account, *, has_account: bool) -> str:
    has_metadata = session.rows(_HAS_METADATA) != [(0,)]
    if not has_metadata and session.rows(_IS_READ_ONLY):
        raise SqlError("The MySQL server is running with the --super-read-only option", _READ_ONLY)
    if has_account:
        return CONFIGURED
    if has_metadata:
        create_local(session, recovery_statements(recovery))
        return EARLIER_DATA
    if not follows_9_3(admin):
        raise ServerNotReady(
            f"access is denied for {admin.user} because the server still has the passwords of an earlier cluster"
        )
    create_local(session, [*recovery_statements(recovery), *admin_statements(admin)])
    return "data without cluster metadata"


def _load_dump(kube: PodsKube, pod: str, root: Account, admin: Account, recovery: Account) -> bool:
    """Load the `initDB` data into a new cluster's first server, and return whether that was a clone.

    On failure, the sidecar exits and is restarted.
    """
    cluster = kube.cluster(kube.get("pods", pod)["metadata"]["labels"][names.LABEL_CLUSTER])
    # Import the dump loader lazily, so that a sidecar with no `initDB` data to load does not depend on it.
    if not (cluster["spec"].get("initDB") and pod.endswith("-0")):
        return False

    spec = parse_init(cluster)
    if spec is None or not init_db.needs_dump(cluster, pod):
        return False
    if isinstance(spec, CloneSpec):
        address = os.environ["POD_IP"]
        with Session(admin.user, admin.password, address=address) as session:
            if session.rows(_HAS_METADATA) != [(0,)]:
                return False  # Oracle's sidecar takes a server with cluster metadata for configured.
        log_event("initDB", donor=f"{spec.host}:{spec.port}")
        restarted = init_db.clone(address, spec, kube.secret(spec.secret)["rootPassword"], admin)
        annotations = kube.cluster(cluster["metadata"]["name"])["metadata"].get("annotations") or {}
        if not restarted and init_db.NO_SUPERVISOR in annotations:
            raise SqlError(
                "Restart server failed (mysqld is not managed by supervisor process)", init_db.RESTART_FAILED
            )
        init_db.finish_clone(address, root, admin, recovery)
        return True
    log_event("initDB", place=f"s3://{spec.place.bucket}/{spec.place.folder()}")
    try:
        rows = init_db.load_dump(os.environ["POD_IP"], spec, kube.secret(spec.place.secret), admin)
    except Exception as error:
        kube.event(cluster, "InitDBFailed", f"{pod}: {error}")
        raise
    log_event("initDB loaded", rows=rows)
    return False


def _wait_and_configure(socket: str, root: Account, admin: Account, recovery: Account) -> str:
    last_reason = ""
    while True:
        try:
            return configure(os.environ["POD_IP"], socket, root, admin, recovery)
        except ServerNotReady as reason:
            if str(reason)[:60] != last_reason:
                last_reason = str(reason)[:60]
                log_event("waiting", reason=str(reason))
            time.sleep(0.2)


def _set_up(kube: PodsKube, pod: Object, socket: str) -> Session | None:
    """Configure the server, and return the session that stays open, if there is one."""
    name, cluster = pod["metadata"]["name"], pod["metadata"]["labels"][names.LABEL_CLUSTER]
    root = root_account(kube.secret(kube.cluster(cluster)["spec"]["secretName"]))
    private = kube.secret(f"{cluster}-privsecrets")
    admin = account(private, "clusterAdminUsername", "clusterAdminPassword")
    recovery = account(private, "recoveryUsername", "recoveryPassword")
    outcome = _wait_and_configure(socket, root, admin, recovery)
    left_open = None
    if outcome != EARLIER_DATA and _load_dump(kube, name, root, admin, recovery):
        # After a clone, Oracle's sidecar ends the setup as root, and never closes that session.
        left_open = Session(root.user, root.password, socket=socket, program="mysqlsh")
        left_open.run("SET sql_log_bin=1")
    kube.set_condition(name, names.GATE_CONFIGURED, True, "Configured")
    log_event("configured", found=outcome)
    return left_open


def main(argv: Sequence[str] | None = None) -> int:
    arguments = options("sidecar", argv, "socket")
    kube = connect(arguments.home, arguments.namespace)
    pod = kube.get("pods", arguments.pod)
    is_configured = condition(pod, names.GATE_CONFIGURED).get("status") == "True"
    try:
        left_open = None if is_configured else _set_up(kube, pod, arguments.socket)
    except SqlError as error:
        print(f"The setup failed: MySQL Error ({error.errno}): {error.msg}", file=sys.stderr)
        return 1
    if left_open:
        signal.pause()  # Replacing this process would close the session.
    sleep_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main())
