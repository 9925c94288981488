"""The clusters of one history, as their user reaches them: through Kubernetes, SQL, their volumes and the bucket."""

import os
import secrets
import subprocess
import sys
import time
from contextlib import ExitStack, closing, suppress
from dataclasses import replace
from pathlib import Path

import mysql.connector

from tests.scenarios.histories.bucket import Bucket
from tests.scenarios.histories.kubernetes_api import (
    KubernetesApi,
    annotations_of,
    is_terminating,
    labels_of,
    name_of,
    uid_of,
)
from tests.scenarios.histories.ledger import ORIGINAL, Observation, values_in

TIPHYS = Path(sys.executable).parent / "tiphys"
CLUSTER_LABEL = "mysql.oracle.com/cluster"
MASKED = "tiphys.dev/masked"
DECLARATIONS = "tiphys-clusters"
SCHEMA = "shop"
COLUMN = "mail"
USER = "app"
ACCESS_DENIED = (1045, 3118)
"""MySQL's errors for a wrong password and for a locked account."""
PATIENCE_SECONDS = 240
START_SECONDS = 60


def waited_for(check, seconds=PATIENCE_SECONDS):
    """Poll until `check()` is true, and return whether it became true in time."""
    deadline = time.monotonic() + seconds
    while not check():
        if time.monotonic() > deadline:
            return False
        time.sleep(0.3)
    return True


def query(connection, statement, values=()):
    with closing(connection.cursor()) as cursor:
        cursor.execute(statement, values)
        return cursor.fetchall() if cursor.description else []


class Site:
    """The objects with one random prefix on the platform in `home`. Methods take and return names without it."""

    def __init__(self, home):
        self.home = home
        self.prefix = f"h{secrets.token_hex(3)}-"
        self.api = KubernetesApi(home / "kubeconfig")
        self.bucket = Bucket(self.api.secret("tiphys-s3"))
        self.version = ""
        """The MySQL version, once a server has answered."""

    def close(self):
        self.api.close()
        self.bucket.close()

    def full(self, name):
        return self.prefix + name

    def short(self, text):
        return text.replace(self.prefix, "")

    def tiphys(self, *arguments):
        environment = os.environ | {"TIPHYS_HOME": str(self.home), "KUBECONFIG": str(self.home / "kubeconfig")}
        return subprocess.run([TIPHYS, *arguments], capture_output=True, text=True, env=environment, timeout=600)

    def own(self, resource, selector=""):
        return [item for item in self.api.all(resource, selector) if self.prefix in name_of(item)]

    def clusters(self):
        return {self.short(name_of(each)): each for each in self.own("innodbclusters") if not is_terminating(each)}

    def servers(self, cluster):
        return self.api.all("pods", f"{CLUSTER_LABEL}={self.full(cluster)},component=mysqld")

    def volumes(self):
        """Return the folders of the claims, by cluster and pod. A claim that is being deleted does not count."""
        folders = {}
        for claim in self.own("persistentvolumeclaims"):
            if not is_terminating(claim):
                pods = folders.setdefault(self.short(labels_of(claim)[CLUSTER_LABEL]), {})
                pod = name_of(claim).removeprefix("datadir-")
                pods[pod] = self.home / "volumes" / self.api.namespace / name_of(claim)
        return folders

    def dumps(self):
        return [replace(dump, cluster=self.short(dump.cluster)) for dump in self.bucket.restorable_dumps(self.prefix)]

    def declarations(self):
        entries = (self.api.find("configmaps", DECLARATIONS) or {}).get("data") or {}
        return {self.short(name) for name in entries if name.startswith(self.prefix)}

    def declare(self, cluster, entry):
        """Set a cluster's declaration, or remove it if `entry` is None."""
        if entry and not self.api.find("configmaps", DECLARATIONS):
            self.api.create("configmaps", {"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": DECLARATIONS}})
        self.api.patch("configmaps", DECLARATIONS, {"data": {self.full(cluster): entry}})
        if not (self.api.find("configmaps", DECLARATIONS) or {}).get("data"):
            self.api.delete("configmaps", DECLARATIONS)  # Other tests on this platform create their own.

    def login_secret(self, cluster):
        return f"{self.full(cluster)}-{USER}-db"

    def primary(self, cluster):
        """Return root's session on the primary, or raise an error of the connector."""
        role = "SELECT member_role FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid"
        for pod in self.servers(cluster):
            with suppress(mysql.connector.Error), ExitStack() as stack:
                connection = stack.enter_context(closing(self._connect_as_root(cluster, pod)))
                if query(connection, role) == [("PRIMARY",)]:
                    stack.pop_all()
                    return connection
        raise mysql.connector.InterfaceError(f"{cluster} has no primary")

    def wait_for_primary(self, cluster):
        """Give a cluster that is starting some time. It may never start, which breaks no promise."""

        def is_up_or_gone():
            resource = self.clusters().get(cluster)
            if resource and resource.get("status", {}).get("cluster", {}).get("status", "").startswith("ONLINE"):
                with suppress(mysql.connector.Error), closing(self.primary(cluster)):
                    return True
            return resource is None

        waited_for(is_up_or_gone, START_SECONDS)

    def logs_in(self, cluster, password):
        """Return whether the application's password works on any server of a cluster."""
        return True in self._login_results(cluster, password)

    def rejects(self, cluster, password):
        """Return whether a cluster's servers are running, and all deny access to the application's password."""
        return self._login_results(cluster, password) == {False}

    def _login_results(self, cluster, password):
        results = set()
        for pod in self.servers(cluster):
            try:
                _connect(pod, USER, password).close()
                results.add(True)
            except mysql.connector.Error as error:
                results.add(False if error.errno in ACCESS_DENIED else None)
        return results

    def _connect_as_root(self, cluster, pod):
        return _connect(pod, "root", self.api.secret(f"{self.full(cluster)}-root").get("rootPassword", ""))

    def observe(self, masked):
        """Read the whole site. The files of the clusters in `masked`, and of marked ones, are searched too."""
        clusters = self.clusters()
        marked = frozenset(name for name, each in clusters.items() if MASKED in annotations_of(each))
        volumes = self.volumes()
        return Observation(
            clusters={name: uid_of(each) for name, each in clusters.items()},
            marked=marked,
            rows={cluster: self._rows(cluster, folders) for cluster, folders in volumes.items()},
            originals={
                cluster: _originals(volumes[cluster].values()) for cluster in volumes.keys() & (masked | marked)
            },
            dumps=tuple(self.dumps()),
        )

    def _rows(self, cluster, folders):
        pods = {name_of(pod): pod for pod in self.servers(cluster)}
        values = set()
        for name, folder in folders.items():
            selected = self._select_rows(cluster, pods[name]) if name in pods else None
            values |= _rows_in_files(folder) if selected is None else selected
        return values

    def _select_rows(self, cluster, pod):
        """Return the values in all tables of a server, also in those that were set aside, or None if it is down."""
        tables = "SELECT table_schema, table_name FROM information_schema.columns WHERE column_name = %s"
        with suppress(mysql.connector.Error), closing(self._connect_as_root(cluster, pod)) as connection:
            self.version = ".".join(map(str, connection.server_version))
            selects = [
                f"SELECT {COLUMN} FROM `{schema}`.`{table}`" for schema, table in query(connection, tables, [COLUMN])
            ]
            return {value for select in selects for (value,) in query(connection, select)}
        return None


def _connect(pod, user, password):
    address = pod.get("status", {}).get("podIP")
    if not address:
        raise mysql.connector.InterfaceError(f"{name_of(pod)} has no address")
    return mysql.connector.connect(
        host=address,
        user=user,
        password=password,
        autocommit=True,
        use_pure=True,
        connection_timeout=20,
        read_timeout=60,
    )


def _rows_in_files(volume):
    """Return the values in a stopped server's tables, and in its binlogs, since a crash leaves pages unwritten.

    The binlogs also have dropped rows. Such a loss is found while the server runs, which it does when it drops them.
    """
    files = [*volume.glob("*/*.ibd"), *volume.glob("*.[0-9][0-9][0-9][0-9][0-9][0-9]")]
    return set().union(*(values_in(_content(file)) for file in files))


def _originals(volumes):
    contents = (_content(file) for volume in volumes for file in volume.rglob("*") if file.is_file())
    # The test for the prefix is many times faster than the pattern.
    return set().union(*(values_in(content) for content in contents if ORIGINAL.encode() in content))


def _content(file):
    try:
        return file.read_bytes()
    except FileNotFoundError:  # A running server renames and removes files.
        return b""
