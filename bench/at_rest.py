"""Counts the S3 requests of a cluster without an application, in a simulated hour on buckets in memory.

Usage: ``python bench/at_rest.py [--backups 2000]``. Prints one JSON line for each case.
"""

import json
import math
import sys
from collections import Counter
from pathlib import Path

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from tests.help.backups.quiet_site import HOUR, QuietSite

ROUTER_SECONDS = 6
"""A Router records its presence in the cluster's metadata at about this interval."""
FEW_BACKUPS = 10


@click.command()
@click.option("--backups", default=2000, help="Number of backups in the case with a large bucket.")
def main(backups: int) -> None:
    cases = [(FEW_BACKUPS, False, 10), (backups, False, 10), (FEW_BACKUPS, True, 10), (FEW_BACKUPS, True, 60)]
    for count, has_router, max_lag in cases:
        with QuietSite(count, ROUTER_SECONDS if has_router else math.inf, max_lag) as site:
            site.settle()
            requests = site.run(HOUR)
        sums = Counter(name for worker_and_method in requests.elements() for name in worker_and_method)
        case = {"backups": count, "has_router": has_router, "max_lag": max_lag}
        click.echo(json.dumps({"bench": "at-rest", **case, "all": requests.total(), **sums}))


if __name__ == "__main__":
    main()
