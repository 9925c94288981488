"""Measures the time until a new cluster has a backup's rows on all three members.

The time for each method includes deploying the cluster. The methods are ``restore`` with and without cloning, and
``deploy-cluster`` followed by ``mysql`` or, if it is on the PATH, by MySQL Shell.

Usage: ``python bench/new_cluster.py [--rows 1850000] [--shape posts] [--against mysqlsh] [--rounds 1]``.
It starts its own local platform, and prints one JSON line.
"""

import json
import sys
import tempfile
import time
from collections.abc import Callable
from functools import partial
from pathlib import Path
from statistics import median

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.other_tools import SCHEMA, TOOLS, Tool
from backup_parts.shapes import TABLES, create_table, table_names

from steps.backups.restoring.primary import wait_for_primary
from steps.clients.mysql.connection import SERVER_PORT, Credentials, query, session
from steps.clients.mysql.held_gtids import executed
from steps.cluster.model.credentials import root_credentials
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.operations.creation.old_volumes import claim_of
from steps.cluster.state.replication_wait import wait_until_applied
from steps.cluster.state.topology import read_topology
from tests.help.scenarios.platform_run import Platform, start, stop

SOURCE = "source"
PATIENCE = 3600
RIVALS = ("replicated", *TOOLS)


def primary(platform: Platform, cluster: str) -> tuple[str, Credentials]:
    login = root_credentials(platform.kube, platform.kube.cluster(cluster))
    return wait_for_primary(ClusterHandle(platform.kube, cluster, login)), login


def checksums(platform: Platform, cluster: str) -> list[object]:
    found: list[object] = []
    for member in read_topology(ClusterHandle(platform.kube, cluster)).members:
        with session(member.address, SERVER_PORT, primary(platform, cluster)[1], read_timeout=PATIENCE) as connection:
            found.append(query(connection, "CHECKSUM TABLE " + ", ".join(table_names(connection))))
    return found


def fill(platform: Platform, shape: str | None, rows: int) -> None:
    if shape is None:
        platform.succeeds("load-sample-data", PATIENCE, cluster=SOURCE, rows=rows)
        return
    host, login = primary(platform, SOURCE)
    with session(host, SERVER_PORT, login, read_timeout=PATIENCE) as connection:
        query(connection, "SET SESSION sql_log_bin = 0")  # A group would reject so large a transaction.
        create_table(connection, shape, rows)
        query(connection, f"ANALYZE TABLE {SCHEMA}.{shape}")


def restore(clone: str, platform: Platform, cluster: str) -> None:
    new = {"cluster": cluster, "create": "true", "routers": 0, "clone": clone}
    platform.succeeds("restore", PATIENCE, backup="latest", from_cluster=SOURCE, **new)


def deploy_and_load(tool: Tool, dump: Path, platform: Platform, cluster: str) -> None:
    platform.succeeds("deploy-cluster", cluster=cluster, routers=0)
    host, login = primary(platform, cluster)
    tool.load(host, login, dump)
    with session(host, SERVER_PORT, login) as connection:
        wait_until_applied(read_topology(ClusterHandle(platform.kube, cluster)), login, str(executed(connection)))


def timed(side: Callable[[Platform, str], None], platform: Platform, cluster: str) -> float:
    started = time.monotonic()
    side(platform, cluster)
    seconds = time.monotonic() - started
    assert checksums(platform, cluster) == 3 * checksums(platform, SOURCE)
    platform.kube.delete("innodbclusters", cluster)
    while platform.kube.servers(cluster):
        time.sleep(0.5)
    for number in range(3):
        platform.kube.delete("persistentvolumeclaims", claim_of(f"{cluster}-{number}"))
    return round(seconds, 1)


@click.command()
@click.option("--rows", default=1_850_000, help="Total number of rows.")
@click.option(
    "--against",
    type=click.Choice(RIVALS),
    multiple=True,
    default=RIVALS,
    help="Restore methods to compare with cloning.",
)
@click.option("--rounds", default=1, help="Number of times that each method runs.")
@click.option("--shape", type=click.Choice(list(TABLES)), help="A table to use instead of the sample data.")
def main(rows: int, against: tuple[str, ...], rounds: int, shape: str | None) -> None:
    """Time each restore method, and print the ratios of the median times."""
    platform = start()
    try:
        platform.succeeds("deploy-cluster", cluster=SOURCE, servers=1, routers=0)
        fill(platform, shape, rows)
        platform.succeeds("backup", PATIENCE, cluster=SOURCE)
        sides = {"cloned": partial(restore, "always"), "replicated": partial(restore, "never")}
        with tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder:
            for name in TOOLS.keys() & against:
                TOOLS[name].dump(*primary(platform, SOURCE), Path(folder, name))
                sides[name] = partial(deploy_and_load, TOOLS[name], Path(folder, name))
            seconds: dict[str, list[float]] = {name: [] for name in ("cloned", *against)}
            for number, name in enumerate(list(seconds) * rounds):
                seconds[name].append(timed(sides[name], platform, f"{name}-{number}"))
                click.echo(f"{name}: {seconds[name][-1]} s", err=True)
    finally:
        stop(platform)
    ratio = {name: round(median(seconds[name]) / median(seconds["cloned"]), 2) for name in against}
    print(json.dumps({"bench": "new-cluster", "rows": rows, "seconds": seconds, "ratio": ratio}))


if __name__ == "__main__":
    main()
