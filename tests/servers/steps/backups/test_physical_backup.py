"""Tests of taking physical backups of a real server to a real S3 server, and of cloning servers from them."""

import os
import subprocess
import sys
import threading
from concurrent.futures import ThreadPoolExecutor
from ipaddress import ip_network
from types import SimpleNamespace

import mysql.connector
import pytest

from steps.backups.catalog.listing import find_backup, read_catalog
from steps.backups.catalog.retention import Decision
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, NotADump
from steps.backups.encryption import MAGIC
from steps.backups.physical import monitor, playback, protocol
from steps.backups.physical.donor import serve
from steps.backups.physical.frames import DamagedObject
from steps.backups.physical.protocol import Stage
from steps.backups.physical.recorder import Recorder
from steps.backups.physical.seeding.recipient import remove_channels, undo_replica_role
from steps.backups.physical.seeding.seed import BACKUP_ANNOTATION
from steps.backups.physical.unpack import unpack
from steps.backups.status.backups import backup_status
from steps.clients.mysql.connection import query, session
from steps.cluster.model.resource import Cluster
from steps.core.errors import Refused, StepError, Temporary
from steps.runbooks.backup.decrypt import FolderTarget, decrypt_files
from steps.runbooks.restore.find_backup import find_backup as find_step
from steps.runbooks.restore.step import restore
from steps.runbooks.verify_backup.objects import check_objects
from tests.help.backups.physical import (
    COPY,
    DONOR,
    KEY,
    SOURCE,
    at_stage,
    clone_from,
    clone_server,
    contents,
    donor_is_free,
    fill,
    gtids,
    leftovers,
    opened,
    s3_environment,
    sql,
    take,
)
from tests.help.cluster.installation import US, in_our_pod
from tests.help.mysql.group import ROOT
from tests.help.mysql.login import login_as
from tests.help.waiting import eventually
from tiphys.fleet.stored import Manifests, StoredCluster
from tiphys.runs.backups import page

PLAIN = "[mysqld]\nmysqlx=OFF\nskip-name-resolve\n"


@pytest.fixture(scope="module", autouse=True)
def key():
    with pytest.MonkeyPatch.context() as patch:
        patch.setenv(*next(iter(KEY.items())))
        yield


@pytest.fixture(scope="module")
def original(tmp_path_factory):
    with clone_server(tmp_path_factory.mktemp("physical") / "source", SOURCE) as server:
        fill(SOURCE, "shop.orders", 8)
        sql(SOURCE, "CREATE TABLE shop.`é x` (id INT PRIMARY KEY) PARTITION BY HASH (id) PARTITIONS 3")
        yield server


@pytest.fixture(scope="module")
def stored(original, bucket):
    with in_our_pod():
        return opened(bucket, take(bucket).name)


def test_server_that_clones_the_donor_has_the_data_and_gtids_of_the_source(stored, tmp_path):
    with serve(stored, DONOR) as donor:
        data = clone_from(donor, tmp_path / "data")
        assert (donor.completed, donor.stage, donor.failure, donor.sent) == (1, "DONE", None, donor.total)
        assert len(donor.playbacks) == 1
    size = sum(path.stat().st_size for path in data.rglob("*") if path.is_file())
    assert size <= stored.recording.disk_bytes <= size + sql(SOURCE, "SELECT @@innodb_redo_log_capacity")[0][0]
    with clone_server(tmp_path / "copy", COPY, data):
        assert contents(COPY) == contents(SOURCE) != {}
        assert gtids(COPY) == stored.manifest.gtid_executed == stored.manifest.gtid_after != ""
    assert vars(stored.root_account()) == {"user": "root", "host": "%", "password": ROOT.password}


def step(bucket, tmp_path, *arguments):
    environment = {**os.environ, **s3_environment(bucket), "STEP_OUTPUTS": str(tmp_path / "outputs")}
    command = [sys.executable, "-m", "steps.cli", *arguments]
    return subprocess.run(command, env=environment, capture_output=True, text=True, check=False)


def test_manifest_has_what_a_restore_must_check_and_no_secret(stored, bucket):
    names = ("version", "version_compile_os", "version_compile_machine", "innodb_page_size", "collation_server")
    (values,) = sql(SOURCE, f"SELECT {', '.join(f'@@{name}' for name in names)}")
    assert [stored.recording.settings[name] for name in names] == list(map(str, values))
    assert stored.recording.settings["character_set_server"] == sql(SOURCE, "SELECT @@character_set_server")[0][0]
    assert (stored.recording.plugins["clone"], stored.recording.encrypted_tablespaces) == ("mysql_clone.so", 0)
    prefix = backup_prefix(stored.manifest.name)
    assert ROOT.password.encode() not in bucket.get(prefix + MANIFEST)
    assert all(bucket.head(prefix + name, len(MAGIC)) == MAGIC for name in stored.manifest.files)
    assert check_objects(bucket, prefix, stored.manifest, 2).damaged == ()
    assert not bucket.keys("asked/") | bucket.keys("readers/")


def test_catalog_lists_a_physical_backup_and_consumers_of_dumps_refuse_it(stored, bucket, tmp_path):
    name, cluster = stored.manifest.name, stored.manifest.cluster
    catalog = read_catalog(bucket)
    (backup,) = catalog.latest(cluster, "tiphys", physical=True)
    assert (backup.method, backup.rows, backup.gtid_after) == ("physical", None, stored.manifest.gtid_after)
    assert catalog.latest(cluster, "tiphys") == [] and backup.owner == US
    assert backup_status(Cluster({"metadata": {"name": cluster, "namespace": "tiphys"}}), catalog).name == name
    with ThreadPoolExecutor(1) as pool:
        assert StoredCluster(Manifests(bucket, pool), "tiphys", cluster).last_backup().at == backup.data_time
    shown = "\n".join(
        page(
            backup,
            stored.manifest,
            Decision(name, True, ("the newest",)),
            catalog.at,
            bucket.name,
            prefix="",
            namespace="",
            location=None,
        )
    )
    assert "physical" in shown and stored.recording.settings["collation_server"] in shown
    for wanted in (name, "latest"):
        assert find_backup(bucket, wanted, cluster, "tiphys", physical=True).prefix == backup_prefix(name)
        with pytest.raises(NotADump, match=f"{name} is a physical backup"):
            find_backup(bucket, wanted, cluster, "tiphys")
    with pytest.raises(NotADump, match="unpack-backup"):
        decrypt_files(stored.source, FolderTarget(tmp_path))


@pytest.mark.parametrize("command", [find_step, restore], ids=lambda command: command.name)
def test_unfinished_restore_is_not_continued_for_another_source(stored, bucket, monkeypatch, command):
    name = stored.manifest.name
    begun = Cluster(metadata={"name": "copy", "annotations": {BACKUP_ANNOTATION: name}}, spec={})
    kube = SimpleNamespace(
        namespace="tiphys",
        find=lambda *_: begun,
        find_cluster=lambda _: begun,
        clusters=lambda: [begun],
        all=lambda *_: [],
    )
    monkeypatch.setattr("steps.cluster.model.client.connect", lambda _: kube)
    monkeypatch.setattr("steps.runbooks.restore.step.find_primary", lambda *_: sys.exit(f"continued {name}"))
    monkeypatch.setattr(
        "steps.runbooks.restore.find_backup._physical_outputs", lambda *_, **__: sys.exit(f"continued {name}")
    )
    for variable, value in s3_environment(bucket).items():
        monkeypatch.setenv(variable, value)

    def run(source):
        options = ["--namespace=tiphys", "--cluster=copy", "--backup=latest", f"--from-cluster={source}"]
        command.call(**command.make_context("step", options + ["--create=true"] * (command is restore)).params)

    with pytest.raises(SystemExit, match=f"continued {name}"):
        run(stored.manifest.cluster)
    with pytest.raises((Refused, SystemExit), match=f"unfinished restore of {name}.*not of tiphys/other"):
        run("other")


def test_donor_refuses_a_wrong_password_and_a_connection_without_tls(stored, tmp_path):
    with serve(stored, DONOR) as donor:
        for options in ({"password": "wrong"}, {"clause": "REQUIRE NO SSL"}):
            with pytest.raises(StepError, match="Access denied"):
                clone_from(donor, tmp_path / "data", **options)
        assert donor.stage == ""
        with session(DONOR, donor.port, login_as(donor.credentials.user, donor.credentials.password)) as connection:
            assert ("clone", "ACTIVE", "", "mysql_clone.so", "GPL") in query(connection, "SHOW PLUGINS")


def test_donor_refuses_the_right_password_from_another_address(stored, tmp_path, capsys):
    with serve(stored, DONOR) as donor:
        donor.allowed = [ip_network("192.0.2.1")]
        with pytest.raises(StepError, match="may not clone this backup"):
            clone_from(donor, tmp_path / "data")
        # The server listens on `SOURCE` but connects from 127.0.0.1, so 127.0.0.1 is the address that is refused.
        assert (donor.stage, donor.refused) == ("", {"127.0.0.1"})
        assert "clone-client-refused" in capsys.readouterr().err
        donor.allowed = [ip_network("127.0.0.1")]
        with session(DONOR, donor.port, login_as(donor.credentials.user, donor.credentials.password)) as connection:
            assert query(connection, "SHOW PLUGINS")


def test_damaged_object_stops_clone_and_unpacking_with_its_name(stored, bucket, tmp_path):
    name = stored.recording.objects[0].name
    key = backup_prefix(stored.manifest.name) + name
    content = bucket.get(key)
    bucket.put(key, content[:-40] + bytes([content[-40] ^ 1]) + content[-39:])
    try:
        with serve(stored, DONOR) as donor, pytest.raises(StepError, match=name):
            clone_from(donor, tmp_path / "data")
        assert (donor.failure.name, donor.completed) == (name, 0)
        with pytest.raises(DamagedObject, match=name):
            unpack(stored, tmp_path / "unpacked", 2, lambda size: None)
        assert not list((tmp_path / "unpacked").iterdir())
        bucket.delete(key)
        with pytest.raises(DamagedObject, match=f"{name} is missing"), serve(stored, DONOR):
            pass
    finally:
        bucket.put(key, content)


@pytest.fixture(scope="module")
def with_moved_tables(original, bucket):
    """A backup during which tables moved to new schemas, and the contents of the source afterwards."""
    sql(
        SOURCE,
        "CREATE SCHEMA live",
        "USE live",
        *(f"CREATE TABLE {t} (id CHAR PRIMARY KEY) SELECT '{t}' id" for t in "abcd"),
    )
    during_file_copy = [
        *(f"CREATE SCHEMA {schema}" for schema in ("aside", "`à part`", "third")),
        "CREATE TABLE live.e (id INT PRIMARY KEY) SELECT 5 id",
        "RENAME TABLE live.a TO aside.a, live.b TO live.a, live.c TO `à part`.c, live.d TO aside.d",
    ]
    during_page_copy = [
        "CREATE SCHEMA last",
        "RENAME TABLE `à part`.c TO last.c, live.e TO third.e",
        "DROP TABLE aside.d",
    ]
    with pytest.MonkeyPatch.context() as patch:
        at_stage(patch, Stage.FILE_COPY, lambda: sql(SOURCE, *during_file_copy))
        at_stage(patch, Stage.PAGE_COPY, lambda: sql(SOURCE, *during_page_copy))
        backup = opened(bucket, take(bucket, rate_limit=40).name)
    expected = contents(SOURCE)
    sql(SOURCE, *(f"DROP SCHEMA {schema}" for schema in ("live", "aside", "`à part`", "third", "last")))
    return backup, expected


@pytest.mark.slow
def test_tables_that_moved_to_new_schemas_during_the_backup_are_restored(with_moved_tables, tmp_path):
    backup, expected = with_moved_tables
    assert {"page-copy.ddl.zst", "redo-copy.ddl.zst"} <= backup.manifest.files.keys()
    with serve(backup, DONOR) as donor:
        data = clone_from(donor, tmp_path / "data")
    assert not list(data.rglob("moving-*"))
    with clone_server(tmp_path / "copy", COPY, data):
        assert contents(COPY) == expected


def test_recipient_keeps_its_own_error_and_does_not_resume(with_moved_tables, tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(playback, "_later_directories", lambda *_: {})
    with serve(with_moved_tables[0], DONOR) as donor:
        with pytest.raises((mysql.connector.Error, StepError), match="Error on rename"):
            clone_from(donor, tmp_path / "data")
        assert donor.recipient_error == 1025
    assert "clone-resumed" not in capsys.readouterr().err


def test_channels_of_the_source_are_removed_but_not_those_of_a_running_mysql_shell(original):
    # MySQL Shell 9.6.0 was seen to use these replication channels while it created a group for Oracle's operator.
    shell = {"mysqlsh.test", "__mysql_innodb_cluster_creating_cluster__"}
    with session(SOURCE, 3306, ROOT) as connection:
        for channel in (*shell, "upstream"):
            query(connection, "CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1' FOR CHANNEL %s", [channel])
        remove_channels(connection)
        left = query(connection, "SELECT channel_name FROM performance_schema.replication_connection_status")
        query(connection, "RESET REPLICA ALL")
    assert {channel for (channel,) in left} == shell


@pytest.mark.variation
def test_server_without_the_group_replication_plugin_has_no_replica_role_to_undo(stored, tmp_path):
    unpack(stored, tmp_path / "data", 2, lambda size: None)
    with clone_server(tmp_path / "copy", COPY, tmp_path / "data", PLAIN), session(COPY, 3306, ROOT) as connection:
        with pytest.raises(mysql.connector.Error, match="doesn't exist"):
            query(connection, "TABLE performance_schema.replication_group_member_actions")
        undo_replica_role(connection)


def test_unpacking_refuses_a_directory_that_is_not_empty(stored, tmp_path):
    (tmp_path / "mine").touch()
    with pytest.raises(Refused, match="not empty"):
        unpack(stored, tmp_path, 2, lambda size: None)
    assert [path.name for path in tmp_path.iterdir()] == ["mine"]


def test_rows_in_another_engine_are_refused_but_an_empty_table_is_not(original, bucket):
    sql(SOURCE, "CREATE TABLE shop.old (id INT) ENGINE=MyISAM")
    try:
        with session(SOURCE, 3306, ROOT) as connection:
            monitor.check_donor(connection, "demo-0")
        sql(SOURCE, "INSERT INTO shop.old VALUES (1)")
        with pytest.raises(Refused, match=r"shop\.old \(MyISAM\)"):
            take(bucket, cluster="myisam")
    finally:
        sql(SOURCE, "DROP TABLE shop.old")
    assert not leftovers(bucket, "myisam")


def test_backup_without_a_key_prints_the_command_that_creates_one(original, bucket):
    with pytest.raises(Refused, match="kubectl -n tiphys create secret generic tiphys-backup-key"):
        take(bucket, keyring=None)


def test_physical_backup_with_exclude_is_refused(bucket, tmp_path):
    result = step(bucket, tmp_path, "backup", "--namespace=a", "--cluster=b", "--method=physical", "--exclude=logs")
    assert result.returncode == 2 and "copies the whole server" in result.stderr


def test_unknown_descriptor_format_is_refused_and_the_donor_is_released(original, bucket, monkeypatch):
    at_stage(monkeypatch, Stage.PAGE_COPY, lambda: monkeypatch.setattr(protocol, "DESCRIPTOR_FORMAT", 99))
    with pytest.raises(Refused, match="descriptor format 100"):
        take(bucket, cluster="format")
    # The server deletes the archived redo only when it has also noticed that the other connections are closed.
    eventually(lambda: donor_is_free(original), "the donor to be free")
    assert not leftovers(bucket, "format")


@pytest.mark.variation
def test_backup_gives_way_if_another_server_needs_the_donor(original, bucket, monkeypatch, tmp_path):
    source = SimpleNamespace(host=SOURCE, port=3306, credentials=ROOT)

    def member_asks():
        with pytest.raises(StepError, match="Too many concurrent clone"):
            clone_from(source, tmp_path / "first")
        eventually(lambda: donor_is_free(original), "the backup to give way")

    at_stage(monkeypatch, Stage.PAGE_COPY, member_asks)
    with pytest.raises(StepError, match="another server needs to clone") as raised:
        take(bucket, cluster="yields")
    assert raised.value.exit_code == 75 and not leftovers(bucket, "yields")


@pytest.mark.variation
def test_stalled_upload_releases_the_donor_before_the_upload_returns(original, bucket, monkeypatch):
    put, released = bucket.put, []

    def stall(key, content):
        if "file-copy.0" in key and not released:
            monkeypatch.setattr(monitor, "HARMLESS_STALL_SECONDS", 0.1)
            released.append(eventually(lambda: donor_is_free(original), "the donor to be released"))
        put(key, content)

    monkeypatch.setattr(bucket, "put", stall)
    with pytest.raises(Temporary, match="S3 has not accepted an upload"):
        take(bucket, cluster="stalled")
    assert released and not leftovers(bucket, "stalled")


@pytest.mark.variation
@pytest.mark.parametrize("connections", [1, 3])
def test_rename_that_waits_for_a_stalled_upload_is_released(original, bucket, monkeypatch, capsys, connections):
    """Such a statement keeps all sessions from opening a table, including those of the monitor and the release."""
    monkeypatch.setattr("steps.runbooks.backup.physical.BLOCKED_SECONDS", 3)
    fill(SOURCE, "big.rows", 40)
    space = sql(SOURCE, "SELECT space FROM information_schema.innodb_tables WHERE name = 'big/rows'")[0][0]
    receive_block = Recorder._receive_block
    first = threading.Lock()

    def stall(self, link, descriptor, current):
        block = protocol.Block.parse(descriptor)
        if block.stage == Stage.FILE_COPY and self._space_of(block.file) == space and first.acquire(blocking=False):
            with self._storing():
                sql(SOURCE, "DO SLEEP(1)", "RENAME TABLE big.rows TO big.moved")
        return receive_block(self, link, descriptor, current)

    monkeypatch.setattr(Recorder, "_receive_block", stall)
    try:
        with pytest.raises(Temporary, match="3024"):
            take(bucket, cluster="renamed", parallel=connections)
    finally:
        sql(SOURCE, "DROP SCHEMA big")
    assert "clone-session-ended" in capsys.readouterr().err
    assert not leftovers(bucket, "renamed")


@pytest.mark.soak
def test_backup_that_keeps_too_much_redo_is_ended(original, bucket, monkeypatch):
    monkeypatch.setattr(monitor, "REDO_BYTES", 1000)
    monkeypatch.setattr(monitor, "REDO_SHARE", 0)

    def burden():
        sql(SOURCE, "UPDATE shop.orders SET k = k + 1")
        eventually(lambda: donor_is_free(original), "the backup to end", 30)

    at_stage(monkeypatch, Stage.PAGE_COPY, burden)
    with pytest.raises(Temporary, match="of redo in its data volume"):
        take(bucket, cluster="burden")
    assert donor_is_free(original) and not leftovers(bucket, "burden")


@pytest.mark.soak
def test_plain_mysqld_starts_on_an_unpacked_backup(original, bucket, tmp_path):
    result = step(bucket, tmp_path, "unpack-backup", f"--backup={take(bucket).name}", f"--to={tmp_path / 'data'}")
    assert result.returncode == 0, result.stderr
    with clone_server(tmp_path / "copy", COPY, tmp_path / "data", settings=PLAIN):
        assert (contents(COPY), gtids(COPY)) == (contents(SOURCE), gtids(SOURCE))


@pytest.mark.soak
def test_server_without_the_clone_plugin_is_refused(original, bucket):
    sql(SOURCE, "UNINSTALL PLUGIN clone")
    with pytest.raises(Refused, match="INSTALL PLUGIN clone"):
        take(bucket)
