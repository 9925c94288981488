"""Compares the longest time without a write during set-resources with that during rolling-restart.

Requires a running platform (``tiphys up``) with an otherwise idle cluster. The two runbooks take turns. Each run of
set-resources changes both the memory and the buffer pool, and the cluster keeps the last sizes. Prints one line per
run, and then one JSON summary line. The exit code is 1 if a run failed or lost a write.

Usage: ``python bench/resources.py [--rounds 1]``
"""

from __future__ import annotations

import json
import sys
from pathlib import Path

import click
from chaos_parts.platform import Platform
from day2 import KINDS, perform, summary

from steps.cluster.operator.resources import spec_resources
from tiphys.local.process.settings import Settings

LARGE: dict[str, object] = {"memory": "1536Mi", "buffer-pool": "256M"}
SMALL: dict[str, object] = {"memory": "1Gi", "buffer-pool": "128M"}
LIMIT_SECONDS = 2.0


@click.command()
@click.option(
    "--home", type=click.Path(path_type=Path), default=lambda: Settings.load().home, help="Home folder of the platform."
)
@click.option("--cluster", default="demo", show_default=True, help="Name of the InnoDBCluster.")
@click.option("--rounds", type=click.IntRange(1), default=1, show_default=True, help="Runs of each runbook.")
def main(home: Path, cluster: str, rounds: int) -> None:
    """Alternate rolling-restart and set-resources, and report the impact on clients."""
    platform, runs = Platform(home, cluster), []
    for number in range(1, rounds + 1):
        limits = spec_resources(platform.kube.cluster(cluster)).get("limits") or {}
        KINDS["resize"] = ("set-resources", SMALL if limits.get("memory") == LARGE["memory"] else LARGE)
        for kind in ("restart", "resize"):
            runs.append(perform(platform, kind, number))
            print(runs[-1].line(), flush=True)
    figures = summary(runs, LIMIT_SECONDS) | {"bench": "resources"}
    print(json.dumps(figures))
    sys.exit(1 if figures["wrong"] else 0)


if __name__ == "__main__":
    main()
