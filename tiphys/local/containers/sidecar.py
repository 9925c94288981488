"""The `sidecar` container, which creates the server's local accounts, marks the pod as configured and sleeps."""

import os
import pwd
import sys
import time
from collections.abc import Sequence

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

_IN_GROUP = (
    "SELECT COUNT(*) FROM performance_schema.replication_group_members WHERE member_state IN ('ONLINE', 'RECOVERING')"
)
_HAS_METADATA = f"SELECT COUNT(*) FROM information_schema.schemata WHERE schema_name = '{SCHEMA}'"

EARLIER_DATA = "data of an earlier cluster"
"""The value that `configure` returns for a server that still has the data and accounts of an earlier cluster."""

_DENIED = (1045, 1130, 1698)
"""MySQL error codes for access denied, host not allowed to connect, and access denied without a password."""


class ServerNotReady(Exception):
    """The server cannot be configured yet. The caller should retry."""


def configure(address: str, socket: str, root: Account, admin: Account, recovery: Account) -> str:
    """Create the server's local accounts if they are missing, and return a description of the server's prior state.

    A server is already configured if the operator's account can log in. A server is new if root can log in through the
    socket without a password.

    A server may still have the metadata of an earlier cluster of the same name. It is then not reconfigured, as with
    Oracle's operator (9.1.0-2.2.2, `bootstrap` in sidecar_main.py). Such a server keeps its old passwords, so the
    operator cannot log in. Only the recovery account gets a new password, because MySQL Shell always resets that
    password. On old data without metadata, operator 9.3 creates its own account, but root keeps its old password.

    Raises:
        ServerNotReady: The server is not responding yet, or cannot be modified in its current state.
    """
    try:
        with Session(admin.user, admin.password, address=address):
            return "configured already"
    except SqlError as error:
        if error.errno not in _DENIED:  # the server is still starting
            raise ServerNotReady(f"mysqld is not responding: {error}") from error
    system_user = pwd.getpwuid(os.geteuid()).pw_name
    for user in ("root", names.LOCAL_ROOT):
        try:
            with Session(user, "", socket=socket, read_seconds=30) as session:
                if session.rows(_IN_GROUP) != [(0,)]:
                    raise ServerNotReady("the server is already in a group but rejects the operator's account")
                if user == "root":
                    create_local(session, local_statements(root, admin, recovery, system_user))
                    return "fresh data"
                if session.rows(_HAS_METADATA) == [(0,)]:
                    if follows_9_3(admin):
                        create_local(session, [*recovery_statements(recovery), *admin_statements(admin)])
                        return "data without cluster metadata"
                    raise ServerNotReady(
                        f"access is denied for {admin.user} because the server still has the passwords of an earlier "
                        "cluster"
                    )
                create_local(session, recovery_statements(recovery))
                return EARLIER_DATA
        except SqlError as error:
            if error.errno not in _DENIED:
                raise ServerNotReady(f"configuring the server as {user} failed: {error}") from error
    raise ServerNotReady(
        f"access is denied for {admin.user}, root and {names.LOCAL_ROOT}, so the data directory belongs to another "
        "server. Delete the data in the PersistentVolumeClaim or restore its accounts"
    )


def _load_dump(kube: PodsKube, pod: str, root: Account, admin: Account, recovery: Account) -> None:
    """Load the `initDB` data into a new cluster's first server. On failure, the sidecar exits and is restarted."""
    cluster = kube.cluster(kube.get("pods", pod)["metadata"]["labels"][names.LABEL_CLUSTER])
    # Import the dump loader lazily, so that a sidecar with no `initDB` data to load does not depend on it.
    if not (cluster["spec"].get("initDB") and pod.endswith("-0")):
        return

    spec = parse_init(cluster)
    if spec is None or not init_db.needs_dump(cluster, pod):
        return
    if isinstance(spec, CloneSpec):
        address = os.environ["POD_IP"]
        with Session(admin.user, admin.password, address=address) as session:
            if session.rows(_HAS_METADATA) != [(0,)]:
                return  # Like Oracle's sidecar, treat a server that has cluster metadata as already configured.
        log_event("initDB", donor=f"{spec.host}:{spec.port}")
        restarted = init_db.clone(address, spec, kube.secret(spec.secret)["rootPassword"], admin)
        annotations = kube.cluster(cluster["metadata"]["name"])["metadata"].get("annotations") or {}
        if not restarted and init_db.NO_SUPERVISOR in annotations:
            raise SqlError(
                "Restart server failed (mysqld is not managed by supervisor process)", init_db.RESTART_FAILED
            )
        return init_db.finish_clone(address, root, admin, recovery)
    log_event("initDB", place=f"s3://{spec.place.bucket}/{spec.place.folder()}")
    try:
        rows = init_db.load_dump(os.environ["POD_IP"], spec, kube.secret(spec.place.secret), admin)
    except Exception as error:
        kube.event(cluster, "InitDBFailed", f"{pod}: {error}")
        raise
    log_event("initDB loaded", rows=rows)


def main(argv: Sequence[str] | None = None) -> int:
    arguments = options("sidecar", argv, "socket")
    kube = connect(arguments.home, arguments.namespace)
    pod = kube.get("pods", arguments.pod)
    cluster = pod["metadata"]["labels"][names.LABEL_CLUSTER]
    root = root_account(kube.secret(kube.cluster(cluster)["spec"]["secretName"]))
    private = kube.secret(f"{cluster}-privsecrets")
    admin = account(private, "clusterAdminUsername", "clusterAdminPassword")
    recovery = account(private, "recoveryUsername", "recoveryPassword")
    last_reason = ""
    while True:
        try:
            outcome = configure(os.environ["POD_IP"], arguments.socket, root, admin, recovery)
            break
        except ServerNotReady as reason:
            if str(reason)[:60] != last_reason:
                last_reason = str(reason)[:60]
                log_event("waiting", reason=str(reason))
            time.sleep(0.2)
    if outcome != EARLIER_DATA:
        _load_dump(kube, arguments.pod, root, admin, recovery)
    kube.set_condition(arguments.pod, names.GATE_CONFIGURED, True, "Configured")
    log_event("configured", found=outcome)
    sleep_forever()
    return 0


if __name__ == "__main__":
    sys.exit(main())
