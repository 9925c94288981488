"""Measures a switch of the primary on a busy cluster.

Usage: ``python bench/switch.py [--switches 30]``. It starts its own servers, and prints one JSON line.
"""

import json
import statistics
import sys
import time
from collections import defaultdict
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from tests.help.application.history import Period
from tests.help.scenarios.busy_cluster import application_on, wait_for_writes
from tests.help.scenarios.local_platform import local_platform

MOST_ATTEMPTS = 20


@click.command()
@click.option("--switches", default=30, help="Number of switches with max-pause-seconds=1.")
@click.option("--default-switches", default=10, help="Number of switches without it.")
def main(switches: int, default_switches: int) -> None:
    """Run switch-primary beside the test application, and measure its time without writes through a Router."""
    sides = {"bounded": (switches, {"max_pause_seconds": 1}), "default": (default_switches, {})}
    pauses = defaultdict(list)
    with local_platform() as platform:
        platform.succeeds("deploy-cluster", cluster="shop", servers=3, routers=1)
        with application_on(platform, "shop") as application:

            def switch(**parameters: int) -> float:
                # A run is refused while the application's DDL waits on the primary or on both secondaries.
                # A pause during such an attempt counts too.
                began = time.monotonic()
                for _ in range(MOST_ATTEMPTS):
                    name = platform.submit("switch-primary", cluster="shop", measure=False, **parameters)
                    run = platform.ended(name, 600)
                    wait_for_writes(application, 30)
                    click.echo(f"{run.phase}: {run.outputs.get('summary') or run.outputs.get('next')}", err=True)
                    if run.phase == "Succeeded":
                        return application.history.downtime(Period(began, time.monotonic()))
                raise click.ClickException(platform.logs(run))

            for side, (count, parameters) in sides.items():
                for _ in range(count):
                    pauses[side].append(round(switch(**parameters), 2))
                    click.echo(f"{side}: {pauses[side][-1]} s", err=True)
    click.echo(
        json.dumps(
            {
                side: {"count": len(each), "median": statistics.median(each), "max": max(each)}
                for side, each in pauses.items()
            }
        )
    )


if __name__ == "__main__":
    main()
