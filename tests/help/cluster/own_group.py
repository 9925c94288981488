"""A group of real servers, without an operator, that a test may stop and restart."""

from contextlib import contextmanager

from tests.help.backups.binlogs import sql
from tests.help.cluster.group_cluster import make_cluster
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import mysql_group


def adopt(kube, servers):
    """Make `servers` the cluster `demo`, which has no Routers."""
    make_cluster(kube)
    kube.patch_cluster("demo", {"spec": {"instances": len(servers), "router": None}})
    for number in range(3):
        if number < len(servers):
            kube.patch("pods", f"demo-{number}", {"status": {"podIP": servers[number].address}}, subresource="status")
        else:
            kube.delete("pods", f"demo-{number}", grace_seconds=0)


@contextmanager
def own_group(kube, folder, size):
    with mysql_group(folder, [f"{own_subnet(73)}.{number + 1}" for number in range(size)]) as servers:
        adopt(kube, servers)
        yield servers


def write_outside_group(server, *statements):
    sql(server, "SET GLOBAL super_read_only = OFF", *statements, "SET GLOBAL super_read_only = ON")
