"""Compares bases and differentials with plain physical backups, on the same data in one run.

Usage: ``python bench/differential.py [--megabytes 500] [--copies 4] [--memory-only] [CHANGE ...]``.
It prints one JSON line. The rows of `appends` have random values in two indexes, and those of `ordered-appends` do not.
Each backup runs in its own process, and its time includes the start of that process. A restore is a clone from the
bucket into a directory. `pages_share` is the size of the changed pages if each block's are compressed on their own.
"""

import json
import os
import shutil
import sys
import tempfile
from pathlib import Path
from types import SimpleNamespace
from typing import Any

import click

sys.path.insert(0, str(Path(__file__).parents[1]))

from bench.physical import BACKUP_IMPORTS, SERVE, create_data, measured, step
from tests.help.backups.physical import CLONING, COPY, DONOR, KEY, SOURCE, clone_from, clone_server, s3_environment, sql
from tests.help.backups.server import versity_bucket
from tests.help.mysql.group import ROOT

CHANGES = ("updates", "appends", "ordered-appends")
BACK_UP = """
from steps.backups.physical import delta, frames
kind, server, delay = sys.argv[3], sys.argv[4], float(sys.argv[5])
if delay:
    bucket.client.meta.events.register("before-send.s3", lambda **_: time.sleep(delay))
if kind == "pages":
    delta._compress_against = lambda old, new: frames.new_compressor().compress(new)
member = Member(server, address, 3306, "ONLINE", "PRIMARY", "", "bench-0", address)
print(back_up(BackupJob(Topology(name, 1, (member,), member, True), root, bucket, "bench", Selection(), parallel=4,
    keyring=Keyring.read(os.environ), physical=True, differential=kind != "full",
    base_age_days=0 if kind == "base" else 7))[0].name, flush=True)
"""


def flush() -> None:
    """Wait until the changes are in the files, as they would be on the next day."""
    dirty = "SELECT variable_value FROM performance_schema.global_status"
    dirty += " WHERE variable_name = 'Innodb_buffer_pool_pages_dirty'"
    sql(SOURCE, "SET GLOBAL innodb_max_dirty_pages_pct_lwm = 0, GLOBAL innodb_max_dirty_pages_pct = 0")
    while int(sql(SOURCE, "DO SLEEP(1)", dirty)[0][0]):
        pass
    sql(SOURCE, "SET GLOBAL innodb_max_dirty_pages_pct = DEFAULT")


def change(tables: list[str], kind: str) -> None:
    for table in (f"bench.{name}" for name in tables):
        if kind == "updates":
            statement = f"UPDATE {table} SET customer = RAND() * 1e6 WHERE RAND() < 0.01"
        else:
            [(rows,)] = sql(SOURCE, f"SELECT COUNT(*) DIV 100 FROM {table}")
            keys = "RAND() * 1e6, HEX(RANDOM_BYTES(16))" if kind == "appends" else "1e6, HEX(UUID_TO_BIN(UUID(), 1))"
            values = f"{keys}, NOW(), REPEAT(HEX(RANDOM_BYTES(8)), 6)"
            statement = f"INSERT {table} (customer, token, at, note) SELECT {values} FROM {table} LIMIT {rows}"
        sql(SOURCE, "SET sql_log_bin = 0", statement)
    flush()


@click.command()
@click.option("--megabytes", default=500, help="Approximate size of each table and its secondary indexes.")
@click.option("--copies", default=4, help="Number of tables.")
@click.option("--memory-only", is_flag=True, help="Take only a base, and a differential after updates of two tables.")
@click.argument("changes", type=click.Choice(CHANGES), nargs=-1)
def main(megabytes: int, copies: int, memory_only: bool, changes: tuple[str, ...]) -> None:
    """Run the benchmark."""
    results: dict[str, Any] = {}
    settings = CLONING + "innodb_buffer_pool_size=2G\ninnodb_io_capacity=20000\ninnodb_io_capacity_max=40000\n"
    with (
        tempfile.TemporaryDirectory() as temporary,
        versity_bucket((folder := Path(temporary)) / "s3", DONOR) as bucket,
        clone_server(folder / "source", SOURCE, settings=settings) as source,
    ):
        os.environ.update({**KEY, **s3_environment(bucket), "MYSQL_PWD": ROOT.password})
        tables = create_data(source, megabytes, copies, 0)
        [(server,)] = sql(SOURCE, "SELECT @@server_uuid")
        results["files_mb"] = round(sum(path.stat().st_size for path in source.folder.rglob("*.ibd")) / 1e6)

        def back_up(kind: str, *, delay: float = 0, keep: bool = False) -> dict[str, Any]:
            result: dict[str, Any] = {}
            with (
                measured(result),
                step(result, BACKUP_IMPORTS + BACK_UP, SOURCE, "b", kind, server, str(delay)) as name,
            ):
                sizes = bucket.keys(f"backups/{name}/")
            for key in () if keep else sizes:
                bucket.delete(key)
            return result | {"name": name, "mb": round(sum(sizes.values()) / 1e6, 1)}

        def restore(backup: dict[str, Any]) -> dict[str, Any]:
            result: dict[str, Any] = {}
            with step(result, SERVE, DONOR, backup["name"]), measured(result):
                data = clone_from(SimpleNamespace(host=DONOR, port=3307, credentials=ROOT), folder / "clone")
            with clone_server(folder / "copy", COPY, data):
                assert sql(COPY, f"CHECKSUM TABLE bench.{tables[-1]}") == sql(
                    SOURCE, f"CHECKSUM TABLE bench.{tables[-1]}"
                )
            shutil.rmtree(folder / "copy")
            return result

        def compare(name: str, ours: dict[str, Any], plain: dict[str, Any]) -> None:
            shares = {f"{key}_share": round(ours[key] / plain[key], 3) for key in ("seconds", "mb") if key in ours}
            results[name] = {key: value for key, value in ours.items() if key != "name"} | shares
            click.echo(f"{name}: {results[name]}, full: {plain}", err=True)

        if memory_only:
            flush()
            results["base"] = back_up("base", keep=True)
            change(tables[:2], "updates")
            results["differential"] = back_up("differential")
        for kind in () if memory_only else changes or CHANGES:
            flush()
            full, base = back_up("full"), back_up("base", keep=True)
            compare(f"base_before_{kind}", base, full)
            change(tables, kind)
            full, differential = back_up("full", keep=True), back_up("differential", keep=True)
            compare(kind, differential, full)
            results[kind]["pages_share"] = round(back_up("pages")["mb"] / full["mb"], 3)
            compare(f"{kind}_30_ms", back_up("differential", delay=0.03), back_up("full", delay=0.03))
            compare(f"{kind}_restore", restore(differential), restore(full))
    click.echo(json.dumps(results))


if __name__ == "__main__":
    main()
