"""The `router` container, which generates a MySQL Router configuration from API objects and then runs Router."""

import json
import os
import subprocess
import sys
import time
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path

from mysql.connector import errorcode

from tiphys.local.containers.helper import connect, log_event, options
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.accounts import Account, account
from tiphys.local.innodbcluster.metadata import SCHEMA, router_id
from tiphys.local.innodbcluster.spec import parse
from tiphys.local.innodbcluster.sql import Session, SqlError
from tiphys.local.mysql.installation import MySQL
from tiphys.local.mysql.versions import resolve_router


def configuration(
    name: str, number: int, address: str, cluster: str, user: str, folder: Path, plugins: Path | None
) -> str:
    """Return the contents of mysqlrouter.conf.

    The metadata is refreshed twice a second, because clients recover from a failover only after Router has noticed it.
    Router treats a cluster in a ClusterSet as a standalone cluster, because its metadata row has no bootstrap target.
    Client TLS is passed through, so clients can use any authentication method that the server supports.
    """
    plugin_line = f"plugin_folder={plugins}\n" if plugins else ""
    route = "bind_address={address}\nbind_port={port}\ndestinations=metadata-cache://{cluster}/?role={role}\nrouting_strategy={strategy}\nprotocol=classic\n"
    primary = route.format(
        address=address, port=names.ROUTER_RW_PORT, cluster=cluster, role="PRIMARY", strategy="first-available"
    )
    secondaries = route.format(
        address=address,
        port=names.ROUTER_RO_PORT,
        cluster=cluster,
        role="SECONDARY",
        strategy="round-robin-with-fallback",
    )
    return f"""\
[DEFAULT]
name={name}
{plugin_line}logging_folder=
runtime_folder={folder}
data_folder={folder}
keyring_path={folder}/keyring
master_key_path={folder}/keyring.key
dynamic_state={folder}/state.json
connect_timeout=2
read_timeout=5
client_ssl_mode=PASSTHROUGH
server_ssl_mode=AS_CLIENT
server_ssl_verify=DISABLED
max_total_connections=1024
unknown_config_option=warning
[logger]
level=INFO
[metadata_cache:bootstrap]
cluster_type=gr
router_id={number}
user={user}
metadata_cluster={cluster}
ttl=0.5
auth_cache_ttl=-1
auth_cache_refresh_interval=2
use_gr_notifications=0
[routing:rw]
{primary}[routing:ro]
{secondaries}"""


def state(group: str, addresses: Sequence[str]) -> str:
    """Return Router's initial state file, which lists the metadata servers. Router updates the file as it runs."""
    servers = [f"mysql://{address}:{names.SERVER_PORT}" for address in addresses]
    cache = {"group-replication-id": group, "cluster-metadata-servers": servers}
    return json.dumps({"metadata-cache": cache, "version": "1.0.0"})


def write_keyring(mysql: MySQL, folder: Path, router_account: Account) -> None:
    """Create the keyring that holds Router's password. The password is passed through a pipe."""
    ring, key = folder / "keyring", folder / "keyring.key"
    ring.unlink(missing_ok=True)
    key.unlink(missing_ok=True)
    for arguments, text in (
        (["init", str(ring), "--master-key-file", str(key)], ""),
        (["set", str(ring), router_account.user, "password", "--master-key-file", str(key)], router_account.password),
    ):
        completed = subprocess.run(
            mysql.command("mysqlrouter_keyring", *arguments),
            input=text,
            capture_output=True,
            text=True,
            env={**os.environ, **mysql.environment},
        )
        if completed.returncode:
            raise SystemExit(f"mysqlrouter_keyring {arguments[0]} failed: {completed.stderr.strip()[:300]}")


def awaits_registration(addresses: Sequence[str], router_account: Account, number: int) -> bool:
    """Return whether the cluster is in a ClusterSet and no responding server has this Router in its metadata yet.

    Router finds no destinations in that state, so its pod must not become Ready. Oracle's image registers first, too.
    """
    query = (
        f"SELECT EXISTS (SELECT 1 FROM {SCHEMA}.v2_cs_members)"
        f" AND NOT EXISTS (SELECT 1 FROM {SCHEMA}.v2_routers WHERE router_id = %s)"
    )
    missing = False
    for address in addresses:
        with suppress(SqlError), Session(router_account.user, router_account.password, address=address) as session:
            if session.rows(query, (number,)) == [(0,)]:
                return False
            missing = True
    return missing


def _is_fenced_out(addresses: Sequence[str], router_account: Account) -> bool:
    """Return whether `read_only` rejects the write with which Oracle's image registers a Router at each start."""
    for address in addresses:
        try:
            with Session(router_account.user, router_account.password, address=address) as session:
                if session.rows("SELECT @@read_only AND NOT @@super_read_only") == [(1,)]:
                    session.run(f"UPDATE {SCHEMA}.routers SET router_name = router_name WHERE FALSE")
        except SqlError as error:
            if error.errno == errorcode.ER_OPTION_PREVENTS_STATEMENT:
                return True
    return False


def main(argv: Sequence[str] | None = None) -> int:
    """Configure MySQL Router and replace this process with it."""
    arguments = options("router_start", argv, "image")
    kube = connect(arguments.home, arguments.namespace)
    pod = kube.get("pods", arguments.pod)
    spec = parse(kube.cluster(pod["metadata"]["labels"][names.LABEL_CLUSTER]))
    router_account = account(kube.secret(f"{spec.name}-router"), "routerUsername", "routerPassword")
    while not (addresses := [ip for peer in kube.servers(spec.name) if (ip := peer.get("status", {}).get("podIP"))]):
        log_event("waiting", reason=f"no server pod of cluster {spec.name} has an IP address yet")
        time.sleep(1)
    number = router_id(pod["metadata"]["uid"])
    while awaits_registration(addresses, router_account, number):
        log_event("waiting", reason="the operator has not added this Router to the cluster metadata yet")
        time.sleep(0.5)
    if _is_fenced_out(addresses, router_account):
        raise SystemExit("The Router cannot register, because the primary is read-only.")
    mysql = resolve_router(arguments.image).mysql
    config = Path(os.environ["TIPHYS_ROOT"]) / names.ROUTER_CONFIG
    folder = config.parent
    folder.mkdir(exist_ok=True, parents=True, mode=0o700)
    write_keyring(mysql, folder, router_account)
    text = configuration(
        arguments.pod, number, os.environ["POD_IP"], spec.name, router_account.user, folder, mysql.router_plugin_dir
    )
    (folder / "state.json").write_text(state(spec.group_name, addresses))
    config.write_text(text)
    argv = mysql.command("mysqlrouter", "--config", str(config))
    os.execve(argv[0], argv, {**os.environ, **mysql.environment})


if __name__ == "__main__":
    sys.exit(main())
