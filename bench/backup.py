"""Compares dumps and loads of several shapes of data with other tools, and with a plain read of the rows.

The sides take turns on one MySQL server, over TLS, and use the same S3 server. mydumper and MySQL Shell take part if
they are on the PATH. Tiphys is timed after its Python imports. Loads write the binary log, and their rows are checked.

Usage: ``python bench/backup.py [SHAPE...]``. It starts its own servers, and prints one JSON line of medians per shape.
"""

import json
import os
import sys
import tempfile
from functools import partial
from pathlib import Path
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from backup_parts.other_tools import SCHEMA, TOOLS
from backup_parts.servers import s3_server
from backup_parts.shapes import SHAPES, create, table_names
from backup_parts.sides import FolderTool, Tiphys, mysqldump, plain_read
from backup_parts.turns import Figures, take_turns

from steps.clients.mysql.connection import SERVER_PORT, query, session
from steps.clients.s3.bucket import Bucket
from tests.help.backups.physical import KEY
from tests.help.backups.server import clear_bucket, lone_server
from tests.help.mysql.group import ROOT

ADDRESS = f"127.82.{os.getpid() % 250 + 1}.9"
SETTINGS = f"SET GLOBAL innodb_buffer_pool_size = {4 << 30}, GLOBAL innodb_redo_log_capacity = {1 << 30}"


def checksums(connection: Any) -> list[Any]:
    """Return a checksum of each table's values. CHECKSUM TABLE would also cover the storage format of JSON."""
    found = []
    for table in table_names(connection):
        values = ", ".join(f"CRC32({row[0]})" for row in query(connection, f"SHOW COLUMNS FROM {table}"))
        found += query(connection, f"SELECT COUNT(*), SUM(CRC32(CONCAT_WS(',', {values}))) FROM {table}")
    return found


def compare(connection: Any, bucket: Bucket, rounds: int, load_rounds: int, baseline: Path | None) -> dict[str, Any]:
    tools = {"tiphys": Tiphys(ADDRESS, bucket), "encrypted": Tiphys(ADDRESS, bucket, KEY)}
    if baseline:
        tools["baseline"] = Tiphys(ADDRESS, bucket, checkout=baseline)
    tools |= {name: FolderTool(ADDRESS, bucket, name, tool) for name, tool in TOOLS.items() if name != "mysql"}
    expected = checksums(connection)

    def load(name: str) -> Figures:
        query(connection, f"DROP SCHEMA {SCHEMA}")
        figures = tools[name].load()
        assert checksums(connection) == expected, f"{name} has loaded other rows than it dumped"
        return figures

    dumps = {name: tool.dump for name, tool in tools.items()}
    dumps |= {"mysqldump": partial(mysqldump, ADDRESS, bucket), "read": plain_read(ADDRESS)}
    loads = {name: partial(load, name) for name in tools}
    return {
        "rows": sum(count for count, _ in expected),
        "dump": take_turns(dumps, rounds, partial(clear_bucket, bucket)),
        "load": take_turns(loads, load_rounds, partial(query, connection, "RESET BINARY LOGS AND GTIDS")),
    }


def measure_growth(bucket: Bucket, shape: str, scale: float, rounds: int) -> dict[str, Figures]:
    results = {}
    for name, factor in (("small", 1), ("ten_times", 10)):
        create(ADDRESS, shape, scale * factor)
        results |= take_turns({name: Tiphys(ADDRESS, bucket).dump}, rounds, partial(clear_bucket, bucket))
    return results


@click.command()
@click.argument("shapes", type=click.Choice(SHAPES), nargs=-1)
@click.option("--scale", default=1.0, help="Factor for the number of rows.")
@click.option("--rounds", type=click.IntRange(1), default=5, help="Number of dumps by each side.")
@click.option("--load-rounds", default=5, help="Number of loads by each side.")
@click.option("--growth", is_flag=True, help="Only compare our dump with one of ten times the rows.")
@click.option(
    "--baseline",
    type=click.Path(exists=True, file_okay=False, resolve_path=True, path_type=Path),
    help="The checkout of another commit of 0.7.0 or later, which also takes part.",
)
def main(
    shapes: tuple[str, ...], scale: float, rounds: int, load_rounds: int, growth: bool, baseline: Path | None
) -> None:
    """Run the benchmark."""
    with (
        tempfile.TemporaryDirectory(prefix="tiphys-bench-") as folder,
        lone_server(Path(folder), ADDRESS),
        s3_server(Path(folder)) as bucket,
        session(ADDRESS, SERVER_PORT, ROOT, read_timeout=3600) as connection,
    ):
        query(connection, SETTINGS)
        for shape in shapes or SHAPES:
            if growth:
                results = measure_growth(bucket, shape, scale, rounds)
            else:
                create(ADDRESS, shape, scale)
                results = compare(connection, bucket, rounds, load_rounds, baseline)
            click.echo(json.dumps({"bench": "backup", "shape": shape, **results}))


if __name__ == "__main__":
    main()
