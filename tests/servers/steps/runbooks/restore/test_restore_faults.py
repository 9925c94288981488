"""Tests of faults during a restore: a killed step or server, a full disk and a wrong password."""

import os
import subprocess
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import pytest

from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading import gtids as load_gtids
from steps.backups.loading import indexes as load_indexes
from steps.backups.loading import objects as load_objects
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import RestoreOutputs, check_empty, restore_from
from steps.clients.mysql.connection import query, session
from steps.core.errors import Refused, StepError, Temporary
from tests.help.backups.sample_dump import SAMPLE_DUMP, SUMS, BreakingSource, assert_restored, phase
from tests.help.killing import Killed
from tests.help.local.platform import own_subnet
from tests.help.mysql.group import MEMBER, ROOT, Server, free_ports
from tests.help.mysql.login import login_as
from tests.help.runbooks.replace import die_at
from tiphys.local.mysql import packages as mysql_packages

GTIDS = "aaaaaaaa-aaaa-aaaa-aaaa-aaaaaaaaaaaa:1-90"


@pytest.fixture
def connection(server: Server) -> Iterator[Any]:
    with session(MEMBER, 3306, ROOT) as opened:
        for schema in ("shop", "tiphys"):
            query(opened, f"DROP SCHEMA IF EXISTS {schema}")
        query(opened, "DROP USER IF EXISTS shopper")
        yield opened


def restore(source: FolderSource | None = None, **options: Any) -> RestoreOutputs:
    options = {"name": "vector", "only": [], "parallel": 2, **options}
    return restore_from(source or FolderSource(SAMPLE_DUMP), Target(MEMBER, ROOT), **options)


@pytest.mark.quick_cases("steps.backups.loading.indexes-1-indexes", "steps.backups.loading.objects-25-objects")
@pytest.mark.parametrize(
    ("module", "after", "expected"),
    [
        (load_objects, 2, "tables"),  # killed between creating two tables
        (load_objects, 7, "tables"),  # killed between creating two accounts
        (load_objects, 25, "objects"),
        (load_objects, 29, "objects"),
        (load_indexes, 1, "indexes"),
    ],
)
def test_restore_killed_in_any_phase_is_unfinished_and_resumes(
    connection: Any, monkeypatch: pytest.MonkeyPatch, module: Any, after: int, expected: str
) -> None:
    monkeypatch.setitem(load_indexes.DeferredIndexes.__init__.__kwdefaults__, "smallest", 0)
    with monkeypatch.context() as patch:
        die_at(patch, module, after)
        with pytest.raises(Killed):
            restore()
    assert phase(connection) == expected
    with pytest.raises(Refused, match=f"is not finished .phase {expected}"):
        restore(only=["shop"], invisible_key=True)
    restore()
    assert_restored(connection)


def test_unfinished_table_restore_blocks_only_overlapping_restores(connection: Any) -> None:
    with pytest.raises(Killed):
        restore(BreakingSource(SAMPLE_DUMP, 1), tables=[("shop", "orders")])
    with pytest.raises(Refused, match=r"\(shop.orders\) with different parameters is not finished"):
        restore(tables=[("shop", "orders"), ("shop", "code")])
    restore(tables=[("shop", "code")])
    restore(tables=[("shop", "orders")])
    found = query(connection, "CHECKSUM TABLE shop.orders, shop.code")
    assert dict(found) == {name: SUMS[name] for name in ("shop.orders", "shop.code")}


@pytest.mark.variation
def test_new_cluster_adopts_backup_gtids_across_a_kill(connection: Any, monkeypatch: pytest.MonkeyPatch) -> None:
    with monkeypatch.context() as patch:
        left = [1]

        def commit_or_die(connection: Any, gtids: list[str]) -> None:
            if not left[0]:
                raise Killed
            left[0] -= 1
            commit(connection, gtids)

        commit = load_gtids._commit_empty
        patch.setattr(load_gtids, "BATCH_SIZE", 40)
        patch.setattr(load_gtids, "_commit_empty", commit_or_die)
        with pytest.raises(Killed):
            restore(take_gtids=True)
    assert phase(connection) == "objects"
    done = restore(take_gtids=True)
    assert done.gtids_taken == "taken-over"
    assert query(connection, f"SELECT GTID_SUBSET('{GTIDS}', @@global.gtid_executed)") == [(1,)]
    assert_restored(connection)


def test_tagged_gtids_are_adopted_unless_there_are_too_many(connection: Any) -> None:
    one, two = "bbbbbbbb-aaaa-aaaa-aaaa-aaaaaaaaaaaa", "cccccccc-aaaa-aaaa-aaaa-aaaaaaaaaaaa"
    text = f"{one}:1-3:9:tag:4-5,\n{two}:7"
    assert load_gtids.intervals(text) == [(one, 1, 3), (one, 9, 9), (f"{one}:tag", 4, 5), (two, 7, 7)]
    with pytest.raises(StepError, match="is not a GTID set"):
        load_gtids.intervals(f"{one}:1-3'; DROP SCHEMA x")
    assert load_gtids.take_over(Target(MEMBER, ROOT), text, most=6) == "too-many"
    assert query(connection, f"SELECT GTID_SUBTRACT('{text}', @@global.gtid_executed) = '{text}'") == [(1,)]
    assert load_gtids.take_over(Target(MEMBER, ROOT), text, most=7) == "taken-over"
    assert query(connection, f"SELECT GTID_SUBSET('{text}', @@global.gtid_executed)") == [(1,)]


def test_cluster_with_other_schemas_is_not_treated_as_new(connection: Any) -> None:
    query(connection, "CREATE SCHEMA IF NOT EXISTS beside")
    with pytest.raises(Refused, match="create=true requires a new cluster, but this one already has beside"):
        restore(must_be_empty=True)
    assert restore(take_gtids=True).gtids_taken == "not-new"
    query(connection, "DROP SCHEMA beside")


@pytest.mark.variation
def test_empty_check_refuses_used_cluster_but_allows_interrupted_restore(connection: Any) -> None:
    """With `create=true`, a cluster that has data must be refused before any servers or Routers are added."""
    plan = read_plan(FolderSource(SAMPLE_DUMP), [])
    check_empty(connection, plan, False)
    query(connection, "CREATE SCHEMA beside")
    with pytest.raises(Refused, match="create=true requires a new cluster, but this one already has beside"):
        check_empty(connection, plan, False)
    query(connection, "DROP SCHEMA beside")
    with pytest.raises(Killed):
        restore(BreakingSource(SAMPLE_DUMP, 1), must_be_empty=True)
    check_empty(connection, plan, False)
    restore(must_be_empty=True)
    with pytest.raises(Refused, match="create=true requires a new cluster, but this one already has shop"):
        check_empty(connection, plan, False)


def test_wrong_password_is_reported_as_permanent_error(connection: Any) -> None:
    with pytest.raises(StepError, match=r"denied access to user 'root'.*Compare the cluster's Secret") as caught:
        restore_from(FolderSource(SAMPLE_DUMP), Target(MEMBER, login_as("root", "wrong")), name="x", only=[])
    assert "wrong" not in str(caught.value) and not isinstance(caught.value, Temporary)
    assert not query(connection, "SHOW DATABASES LIKE 'shop'")


@pytest.mark.variation
def test_server_crash_is_temporary_and_restore_resumes(server: Server, connection: Any) -> None:
    class Killing(FolderSource):
        def open(self, name: str) -> Any:
            if name.startswith("shop@orders@"):
                server.kill()
            return super().open(name)

    with pytest.raises(Temporary):
        restore(Killing(SAMPLE_DUMP))
    server.start()
    server.wait()
    server.join(bootstrap=True)
    with session(MEMBER, 3306, ROOT) as again:
        assert phase(again) == "rows"
        restore()
        assert_restored(again)


class SmallServer(Server):
    """A server whose data directory is a small tmpfs, mounted in its own user and mount namespaces."""

    def start(self) -> None:
        mysql = mysql_packages.find()
        data = self.folder / "data"
        options = [
            f"--defaults-file={self.folder / 'my.cnf'}",
            *mysql.server_options,
            f"--datadir={self.folder / 'small'}",
            f"--socket={self.folder / 's'}",
            f"--log-error={self.folder / 'error.log'}",
            f"--bind-address={self.address}",
            f"--tmpdir={self.folder}",
            # Keep the redo, undo and doublewrite files outside the tmpfs. The server aborts if it cannot write them.
            f"--innodb-log-group-home-dir={self.folder / 'log'}",
            f"--innodb-undo-directory={self.folder / 'undo'}",
            f"--innodb-doublewrite-dir={self.folder}",
        ]
        (self.folder / "small").mkdir(exist_ok=True)
        script = (
            f"mount -t tmpfs -o size={SMALL_DISK} tmpfs '{self.folder}/small'"
            f" && cp -a '{data}/.' '{self.folder}/small/' && cd '{self.folder}' && mkdir log undo"
            " && mv small/#innodb_redo log/ && mv small/undo_0* undo/"
            # The server aborts if it cannot write a page into a hole of these files.
            ' && cp --sparse=never data/mysql.ibd data/ibdata1 small/ && exec "$@"'
        )
        command = ["unshare", "-rm", "sh", "-c", script, "sh", *mysql.command("mysqld", *options)]
        self.process = subprocess.Popen(command, env={**os.environ, **mysql.environment}, cwd=self.folder)


SMALL_DISK = "120m"
SMALL_SETTINGS = """
[mysqld]
mysqlx=OFF
skip-name-resolve
skip-log-bin
local_infile=ON
innodb_buffer_pool_size=64M
innodb_redo_log_capacity=8M
innodb_temp_data_file_path=ibtmp1:12M:autoextend
plugin_load_add=group_replication.so
loose-group_replication_start_on_boot=OFF
"""


@pytest.fixture
def small(tmp_path: Path) -> Iterator[Server]:
    probe = subprocess.run(
        ["unshare", "-rm", "sh", "-c", f"mount -t tmpfs tmpfs {tmp_path}"], capture_output=True, text=True
    )
    if probe.returncode:
        pytest.skip(f"cannot mount a tmpfs here: {probe.stderr.strip()}")
    mysql_packages.ensure()
    server = SmallServer(tmp_path, f"{own_subnet(83)}.32", 7, [1], free_ports(1)[0])
    (tmp_path / "my.cnf").write_text(SMALL_SETTINGS)
    try:
        server.start()
        server.wait()
        server.prepare()
        yield server
    finally:
        server.kill()


@pytest.mark.variation
def test_full_disk_is_reported_and_restore_resumes_after_space_is_freed(small: Server) -> None:
    # Fill the disk with a separate file. The tables have no BLOBs, because InnoDB aborts if a BLOB does not fit.
    assert small.process is not None
    ballast = Path(f"/proc/{small.process.pid}/root{small.folder}/small/ballast")

    def fill_disk() -> None:
        with pytest.raises(OSError, match="No space left"), ballast.open("ab", buffering=0) as file:
            while True:
                file.write(bytes(1 << 20))

    class FillingSource(FolderSource):
        def open(self, name: str) -> Any:
            if name.endswith(".tsv.zst"):
                fill_disk()
            return super().open(name)

    def restore_table(source: FolderSource, table: str) -> None:
        restore_from(source, Target(small.address, ROOT), name="v", only=[], tables=[("shop", table)], parallel=2)

    with session(small.address, 3306, ROOT, read_timeout=200) as connection:
        restore_table(FolderSource(SAMPLE_DUMP), "log_unique")
        fill_disk()
        for table, source, failed_phase, message in (
            ("code", FolderSource, "tables", "disk is full.*run the restore again"),
            ("orders", FillingSource, "rows", "is full.*resumes where it stopped"),
        ):
            with pytest.raises(StepError, match=message) as caught:
                restore_table(source(SAMPLE_DUMP), table)
            assert not isinstance(caught.value, Temporary)
            assert phase(connection) == failed_phase
            assert small.process.poll() is None, small.errors()
            ballast.unlink()
            restore_table(FolderSource(SAMPLE_DUMP), table)
        found = dict(query(connection, "CHECKSUM TABLE shop.log_unique, shop.code, shop.orders"))
        assert found == {name: SUMS[name] for name in found}
