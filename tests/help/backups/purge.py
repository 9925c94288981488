"""Runs purge-binlogs against test servers, whose files are on this machine."""

import subprocess

from steps.clients.kube.api import ExecResult
from steps.runbooks.purge_binlogs.step import purge_binlogs
from tests.help.cluster.group_cluster import make_pod, run
from tests.help.drills.journal import make_book
from tests.help.local.apiserver import object_of
from tests.help.mysql.group import ROOT


def execute_here(_kube, _pod, _container, command, *, timeout):
    """Replace `Kube.execute`, because the test servers have no containers."""
    done = subprocess.run(command, capture_output=True, text=True, timeout=timeout, check=False)
    return ExecResult(done.returncode, done.stdout, done.stderr)


def make_members(kube, servers):
    """Create the objects of a cluster named demo."""
    make_book(kube)
    kube.create("secrets", object_of("Secret", "demo-secret", stringData={"rootPassword": ROOT.password}))
    spec = {"secretName": "demo-secret", "instances": len(servers)}
    kube.create("innodbclusters", object_of("InnoDBCluster", "demo", "mysql.oracle.com/v2", spec=spec))
    for number, server in enumerate(servers):
        make_pod(kube, f"demo-{number}", server.address, "mysqld", "mysql", f"node-{number}")


def purge(keep="0", accept=None, timeout_seconds=60, dry_run=False):
    return purge_binlogs.call(
        namespace="tiphys", cluster="demo", keep=keep, accept=accept, timeout_seconds=timeout_seconds, dry_run=dry_run
    )


def names(server):
    return [row[0] for row in run(server, "SHOW BINARY LOGS")]


def write_files(servers, count, size=1000):
    """Close `count` files on each server. Each file has a new transaction of at least `size` bytes."""
    if not run(servers[0], "SHOW SCHEMAS LIKE 'purged'"):
        run(servers[0], "CREATE SCHEMA purged")
        run(servers[0], "CREATE TABLE purged.t (id INT AUTO_INCREMENT PRIMARY KEY, data LONGBLOB)")
    for _ in range(count):
        run(servers[0], f"INSERT INTO purged.t (data) VALUES (REPEAT('x', {size}))")
        executed = run(servers[0], "SELECT @@gtid_executed")[0][0]
        for server in servers:
            run(server, f"SELECT WAIT_FOR_EXECUTED_GTID_SET('{executed}')")
            run(server, "FLUSH LOCAL BINARY LOGS")
