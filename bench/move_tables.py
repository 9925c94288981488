"""Measures the dry run of `migrate-in` and the pause of `cut-over` with many tables and accounts.

Usage: ``python bench/move_tables.py [--tables N] [--accounts N] [--megabytes N]``. Prints one JSON line.
The dry run is timed before and after rows are added, without the time in which its scratch server starts.
"""

import json
import sys
import tempfile
import time
from collections.abc import Iterator
from contextlib import contextmanager, redirect_stdout
from pathlib import Path

import click
import pytest

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench.import_sql import fill
from steps.backups.loading.rows import Target
from steps.runbooks.migrate_in.rehearsal import Rehearsal
from tests.help.backups.server import test_address, versity_bucket
from tests.help.mysql.group import ROOT
from tests.help.mysql.moving_shop import sql
from tests.help.runbooks.move_cures import rehearse_without_operator
from tests.help.runbooks.moves import Sides, both_sides, compare, migrate, switch

COLUMNS = "id INT AUTO_INCREMENT PRIMARY KEY, name VARCHAR(40), at DATETIME, KEY (name)"


def time_dry_run(folder: Path) -> tuple[float, float]:
    """Return the seconds of the scratch server's start, and of the rest of a dry run."""
    starts = []

    @contextmanager
    def timed(rehearsal: Rehearsal) -> Iterator[Target]:
        asked = time.monotonic()
        with scratch_server(rehearsal) as target:
            starts.append(time.monotonic() - asked)
            yield target

    with pytest.MonkeyPatch.context() as patch:
        rehearse_without_operator(patch, folder)
        scratch_server = Rehearsal._scratch_server
        patch.setattr(Rehearsal, "_scratch_server", timed)
        started = time.monotonic()
        migrate(dry_run=True, rehearse=True)
        return starts[0], time.monotonic() - started - starts[0]


def time_pause(sides: Sides) -> float:
    migrate()
    with sides.ledger(rate=20) as ledger:
        switch(compared=compare(dry_run=False).compared)
        ledger.wait(on_cluster=True)
    with redirect_stdout(sys.stderr):
        return ledger.check(sides.members)


@click.command()
@click.option("--tables", default=1000)
@click.option("--accounts", default=100)
@click.option("--megabytes", default=200)
def main(tables: int, accounts: int, megabytes: int) -> None:
    """Run the benchmark."""
    with (
        tempfile.TemporaryDirectory() as folder,
        versity_bucket(Path(folder, "s3"), test_address(96, 40)) as bucket,
        both_sides(Path(folder), bucket, 3) as sides,
    ):
        sql(sides.source, *(f"CREATE TABLE shop.many{number} ({COLUMNS})" for number in range(tables)))
        for number in range(accounts):
            sql(sides.source, f"CREATE USER u{number} IDENTIFIED BY 'x'", f"GRANT SELECT ON shop.* TO u{number}")
        scratch, empty = time_dry_run(Path(folder, "empty"))
        fill(Target(sides.source.address, ROOT), megabytes)
        _, filled = time_dry_run(Path(folder, "filled"))
        figures = {"scratch_seconds": scratch, "empty_seconds": empty, "filled_seconds": filled}
        figures |= {"growth": filled / empty, "pause_seconds": time_pause(sides)}
    print(json.dumps({name: round(value, 2) for name, value in figures.items()}))


if __name__ == "__main__":
    main()
