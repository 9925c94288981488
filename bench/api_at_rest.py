"""Counts the Kubernetes API requests of an archiver and a join guard, in a simulated hour without changes.

Usage: ``python bench/api_at_rest.py``. Prints one JSON line.
"""

import json
import sys
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from tests.help.backups.quiet_pods import QuietPods


@click.command()
def main() -> None:
    with QuietPods(3600) as pods:
        archiver = pods.count_archiver()
        guard = pods.count_guard()
    click.echo(json.dumps({"bench": "api-at-rest", "all": archiver + guard, "archiver": archiver, "join_guard": guard}))


if __name__ == "__main__":
    main()
