"""Times the operations that wait for Oracle's operator, through the command line on a Kubernetes cluster.

Each round deploys a cluster of three empty servers, changes it and deletes it. For the comparisons, the join guard is
off, so that nothing of Tiphys acts on the cluster.

Usage: ``python bench/real_stack.py KUBECONFIG [--rounds 3]``. Prints one JSON line for each round, and writes its
section of docs/benchmarks.md. It needs the cluster of docs/end-to-end.md without Argo Events, and uses a new
namespace.
"""

import json
import statistics
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

import click
from page import KUBERNETES_SECTION, PAGE, describe_machine, measured_commit, page_templates

sys.path.insert(0, str(Path(__file__).parents[1]))

from steps.clients.kube.metadata import Meta
from steps.clients.mysql.connection import query
from steps.cluster.model.policy.declaration import JOIN_GUARD
from tests.help import PROJECT
from tests.help.e2e import prerequisites
from tests.help.e2e.kubernetes_platform import KubernetesPlatform, own_namespace
from tests.help.e2e.options import Options
from tests.help.scenarios.cluster_health import join_guards, pending_work, topology
from tests.help.scenarios.platform_run import TIPHYS
from tests.help.scenarios.shop_writers import connect
from tests.help.waiting import eventually
from tests.scenarios.conformance.conformance_cluster import RUN_SECONDS
from tiphys.doctor.check_controllers import find_controllers
from tiphys.install import upstream
from tiphys.install.images import STEP

FOUR_ROWS = (
    "CREATE DATABASE shop",
    "CREATE TABLE shop.customers (id INT PRIMARY KEY, email VARCHAR(100) NOT NULL)",
    "CREATE TABLE shop.orders (id INT PRIMARY KEY, customer INT NOT NULL, total INT NOT NULL)",
    "INSERT INTO shop.customers VALUES (1, 'one@example.org'), (2, 'two@example.org')",
    "INSERT INTO shop.orders VALUES (1, 1, 10), (2, 2, 20)",
    "COMMIT",
)

BY_HAND = {
    "restart three servers": "restart three servers with kubectl",
    "replace a secondary": "replace a secondary without Tiphys",
}


@dataclass(frozen=True)
class Times:
    """The seconds of one operation in each round."""

    seconds: list[int]

    @property
    def median(self) -> float:
        return statistics.median(self.seconds)

    def __str__(self) -> str:
        spread = f" ({min(self.seconds)} to {max(self.seconds)})" if len(self.seconds) > 1 else ""
        return f"{self.median:.0f} s{spread}"


class Round:
    """The life of one cluster. `seconds` has the time of each operation so far."""

    def __init__(self, platform: KubernetesPlatform, cluster: str) -> None:
        self.platform, self.cluster = platform, cluster
        self.seconds: dict[str, int] = {}

    def run(self, version: str) -> dict[str, int]:
        with self._timed("deploy three servers and two Routers"):
            self._submit("deploy-cluster", "servers=3", "routers=2", f"version={version}", "backups=off")
        self._set_join_guard(is_on=True)
        with self._timed("restart three servers"):
            self._submit("rolling-restart")
        self._replace_secondary("replace a secondary")
        self._set_join_guard(is_on=False)
        self._replace_secondary("replace a secondary without Tiphys")
        self._restart_with_kubectl()
        self.platform.kube.label("innodbclusters", self.cluster, {JOIN_GUARD: "on"})
        self._copy_four_rows()
        with self._timed("add a server"):
            self._submit("scale-cluster", "servers=4")
        with self._timed("remove a server"):
            self._submit("scale-cluster", "servers=3")
        with self._timed("delete the cluster with a last backup"):
            self._submit("delete-cluster", "dry-run=false")
        return self.seconds

    def _replace_secondary(self, operation: str) -> None:
        self._wait_for_new_pods(instead_of=set())
        pod = Meta(self.platform.kube.get("pods", topology(self.platform, self.cluster).secondaries[0].pod))
        with self._timed(operation):
            self.platform.kube.delete("pods", pod.name)
            self._wait_for_new_pods(instead_of={pod.uid})

    def _restart_with_kubectl(self) -> None:
        old = self._pod_uids()
        with self._timed("restart three servers with kubectl"):
            self.platform.kubectl("rollout", "restart", f"statefulset/{self.cluster}")
            self._wait_for_new_pods(instead_of=old)

    def _copy_four_rows(self) -> None:
        with connect(self.platform, self.cluster) as connection:
            for statement in FOUR_ROWS:
                query(connection, statement)
        with self._timed("back up four rows"):
            self._submit("backup")
        with self._timed("verify four rows"):
            self._submit("verify-backup")
        copy = f"{self.cluster}-copy"
        source = (f"from-cluster={self.cluster}", "backup=latest")
        with self._timed("make a masked copy of four rows"):
            self._submit("restore", *source, "create=true", "mask=masks", "servers=1", "routers=1", cluster=copy)
        self.platform.kube.delete("innodbclusters", copy)

    def _submit(self, runbook: str, *parameters: str, cluster: str = "") -> None:
        options = [word for each in (f"cluster={cluster or self.cluster}", *parameters) for word in ("-p", each)]
        self.platform.call(TIPHYS, "submit", runbook, *options, "--wait")

    def _set_join_guard(self, *, is_on: bool) -> None:
        kube = self.platform.kube
        kube.label("innodbclusters", self.cluster, {JOIN_GUARD: "on" if is_on else None})
        eventually(lambda: bool(join_guards(kube, self.cluster)) == is_on, "the join guard", RUN_SECONDS, interval=2)

    def _pod_uids(self) -> set[str]:
        return {Meta(pod).uid for pod in self.platform.kube.servers(self.cluster)}

    def _wait_for_new_pods(self, *, instead_of: set[str]) -> None:
        """Wait until those pods are gone, and all servers are ONLINE and ready."""

        def is_done() -> bool:
            return self._pod_uids().isdisjoint(instead_of) and not pending_work(self.platform, self.cluster)

        eventually(is_done, "three ONLINE servers", RUN_SECONDS, interval=1)

    @contextmanager
    def _timed(self, operation: str) -> Iterator[None]:
        started = time.monotonic()
        yield
        self.seconds[operation] = round(time.monotonic() - started)
        click.echo(f"{operation}: {self.seconds[operation]} s", err=True)


def describe_stack(options: Options, version: str) -> dict[str, object]:
    kube = prerequisites.connect(options)
    versions = prerequisites.component_versions(kube, options) | {"MySQL": version}
    _, controller = find_controllers(kube, upstream.WORKFLOWS).workloads[0]
    settings = {each["name"]: each.get("value") for each in controller.get("env", [])}
    return {
        "commit": measured_commit(),
        "machine": describe_machine(),
        "versions": [f"{name} {number.removeprefix('v')}" for name, number in versions.items()],
        "requeue_time": settings.get("DEFAULT_REQUEUE_TIME", "10s"),
    }


def write_section(stack: dict[str, object], results: list[dict[str, int]]) -> None:
    times = {name: Times([each[name] for each in results]) for name in results[0]}
    template = page_templates().get_template("real_stack.md.j2")
    section = template.render(stack, times=times, by_hand=BY_HAND, rounds=len(results))
    PAGE.write_text(KUBERNETES_SECTION.sub(lambda _: section.strip(), PAGE.read_text()))


@click.command()
@click.argument("kubeconfig", type=click.Path(exists=True, dir_okay=False))
@click.option("--step-image", default=STEP, show_default=True, help="Repository of the step image.")
@click.option("--version", default="9.7.4", show_default=True, help="Version of MySQL.")
@click.option("--rounds", default=3, show_default=True)
def main(kubeconfig: str, step_image: str, version: str, rounds: int) -> None:
    options = Options(kubeconfig, step_image, may_drain=False, has_events=False)
    stack, results = describe_stack(options, version), []
    with own_namespace(options) as platform:
        platform.install()
        platform.kubectl("apply", f"--filename={PROJECT / 'examples/copies/masks.yaml'}")
        for number in range(rounds):
            results.append(Round(platform, f"timed-{number}").run(version))
            click.echo(json.dumps(results[-1]))
            write_section(stack, results)


if __name__ == "__main__":
    main()
