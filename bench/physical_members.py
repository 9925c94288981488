"""Compares two ways to restore a physical backup into three members, on a Kubernetes cluster with Oracle's operator.

Usage: ``python bench/physical_members.py NAMESPACE BACKUP [--baseline NAMESPACE] [--rounds 3]``. It uses the current
kubeconfig, creates and deletes clusters named ``bench-ID``, and prints one JSON line. A time covers the whole run.
"""

import json
import secrets
import statistics
import subprocess
import sys
import time
from pathlib import Path

import click


def restore(namespace: str, backup: str, *parameters: str) -> float:
    """Restore the backup into a new cluster, delete that cluster, and return the seconds that the restore took."""
    name = f"bench-{secrets.token_hex(3)}"
    values = [f"cluster={name}", "create=true", f"backup={backup}", "servers=3", "routers=1", *parameters]
    submit = [str(Path(sys.executable).with_name("tiphys")), "submit", "restore", "-n", namespace, "--wait"]
    started = time.monotonic()
    try:
        subprocess.run([*submit, *(f"-p{value}" for value in values)], check=True, stdout=sys.stderr)
        return round(time.monotonic() - started, 1)
    finally:
        delete, own = ["kubectl", "-n", namespace, "delete", "--ignore-not-found"], f"-lmysql.oracle.com/cluster={name}"
        for objects in (["innodbcluster", name], ["pods,pvc", own], ["secret", f"{name}-root"]):
            subprocess.run([*delete, *objects], check=True, stdout=sys.stderr)


@click.command()
@click.argument("namespace")
@click.argument("backup")
@click.option("--baseline", help="Namespace with an earlier release. By default, the baseline is clone=always.")
@click.option("--rounds", default=3)
def main(namespace: str, backup: str, baseline: str | None, rounds: int) -> None:
    """Run the benchmark."""
    times = [
        (restore(baseline or namespace, backup, "clone=always"), restore(namespace, backup)) for _ in range(rounds)
    ]
    before, after = zip(*times, strict=True)
    ratio = round(statistics.median(after) / statistics.median(before), 2)
    click.echo(json.dumps({"one_by_one_seconds": before, "at_once_seconds": after, "ratio": ratio}))


if __name__ == "__main__":
    main()
