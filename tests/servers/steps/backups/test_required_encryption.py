"""Tests that an installation that has used a key neither stores nor trusts unencrypted data."""

import os
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from steps.backups.binlogs.archive.prefetch import open_pieces
from steps.backups.binlogs.recovery_plan import RecoveryTarget, plan_recovery
from steps.backups.catalog.listing import find_backup, finished_backups, read_catalog
from steps.backups.catalog.retention import RetentionRules, decide
from steps.backups.dump_format.source import FolderSource, S3Source, read_all
from steps.backups.encryption import Keyring
from steps.backups.key_policy import REQUIRED_VARIABLE, RETIRED_VARIABLE, SOURCES, USED_VARIABLE, accept_unencrypted
from steps.backups.key_record import require_key_if_used
from steps.backups.pruning.candidates import candidates_of
from steps.backups.recovery.plain_data import plain_data_warnings
from steps.core.errors import BadParameters, Refused
from steps.runbooks.recover_table.transfer import TemporaryDump
from steps.sql_import.stored_file import StoredFile, upload_file
from tests.help.backups.keys import new_key
from tests.help.s3.pieces import GeneratedArchive
from tests.help.server_fixtures import cleared_bucket as cleared_bucket  # Imported as a pytest fixture.
from tiphys.clients.keyring import keyring_for_upload
from tiphys.errors import ToolError

REFUSAL = "is not encrypted"


@pytest.fixture
def keyring(monkeypatch):
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", new_key())
    yield Keyring.read(os.environ)
    accept_unencrypted(None, "")


@pytest.mark.parametrize(
    ("variable", "value"), [(REQUIRED_VARIABLE, "on"), (REQUIRED_VARIABLE, "of"), (USED_VARIABLE, "0123")]
)
def test_writer_without_a_key_is_refused(variable, value):
    with pytest.raises(Refused, match="has no key"):
        Keyring.read({variable: value})
    data = {SOURCES[variable][1]: value}
    api = SimpleNamespace(get=lambda *_: {"metadata": {}}, secret=lambda _: {}, config_map=lambda _: data)
    with pytest.raises(ToolError, match="has no key"):
        keyring_for_upload(api)


@pytest.mark.parametrize("off", ["off", "No"])
def test_only_retiring_the_last_key_ends_the_requirement(off):
    used = {USED_VARIABLE: "0123", REQUIRED_VARIABLE: off}
    assert Keyring.read(used | {RETIRED_VARIABLE: "0123"}) is None
    with pytest.raises(Refused, match="set retired-backup-key to 0123"):
        Keyring.read(used | {RETIRED_VARIABLE: "4567"})


@pytest.mark.parametrize("encrypted", ["backup", "binlog"])
def test_writer_without_a_key_or_record_stops_after_encrypted_data(bucket, monkeypatch, encrypted):
    made = GeneratedArchive(bucket).add()
    made.back_up(0)
    require_key_if_used(bucket, None, "tiphys", made.cluster)
    if encrypted == "backup":
        made.back_up(1, encryption={"key": "0123"})
    else:
        made.keyring = Keyring.read({"TIPHYS_BACKUP_KEY": new_key()})
        made.add()
    with pytest.raises(Refused, match=f"{encrypted} of {made.cluster} is encrypted"):
        require_key_if_used(bucket, None, "tiphys", made.cluster)
    monkeypatch.setenv(RETIRED_VARIABLE, "4567")
    with pytest.raises(Refused, match="has no key"):
        require_key_if_used(bucket, None, "tiphys", made.cluster)
    monkeypatch.setenv(RETIRED_VARIABLE, "0123" if encrypted == "backup" else made.keyring.current.fingerprint)
    require_key_if_used(bucket, None, "tiphys", made.cluster)


def test_latest_is_never_a_plain_backup(bucket, keyring):
    made = GeneratedArchive(bucket, keyring).add(2)
    made.back_up(2)
    with pytest.raises(Refused, match=REFUSAL):
        find_backup(bucket, "latest", made.cluster, "tiphys")
    encrypted = made.back_up(1, encryption={"key": keyring.current.fingerprint})
    assert encrypted in find_backup(bucket, "latest", made.cluster, "tiphys").prefix
    with pytest.raises(BadParameters, match="backup=NAME"):
        accept_unencrypted("unencrypted", "latest")


def test_plain_backup_displaces_no_encrypted_one(bucket, keyring):
    made = GeneratedArchive(bucket).add(3)
    names = [made.back_up(number, encryption={"key": "0123"} if number < 2 else None) for number in range(4)]
    catalog = read_catalog(bucket)
    decisions = decide(candidates_of(catalog, catalog.backups, {}), RetentionRules(1, 0, 0, 0), datetime.now(UTC))
    assert [each.name for each in decisions if each.keep] == [names[3], names[1]]


def test_accepting_a_backup_does_not_cover_the_dump_of_a_run(bucket, keyring):
    dump = TemporaryDump(bucket, "tiphys", "run")
    bucket.put(dump.prefix + "@.json", b"{}")
    accept_unencrypted("unencrypted", "a-backup")
    assert read_all(S3Source(bucket, dump.prefix), "@.json") == b"{}"
    with pytest.raises(Refused, match=REFUSAL):
        read_all(dump.source, "@.json")


def test_plain_dump_is_refused_in_a_bucket_but_not_in_a_folder(bucket, keyring, tmp_path):
    prefix = f"backups/{GeneratedArchive(bucket).back_up(0, files={'@.json': b'{}'})}/"
    with pytest.raises(Refused, match=REFUSAL):
        read_all(S3Source(bucket, prefix), "tiphys.json")
    bucket.delete(prefix + "tiphys.json")
    with pytest.raises(Refused, match=REFUSAL):
        read_all(S3Source(bucket, prefix), "@.json")
    (tmp_path / "@.json").write_bytes(b"{}")
    assert read_all(FolderSource(tmp_path), "@.json") == b"{}"


def test_plain_piece_between_encrypted_ones_is_refused_or_accepted_with_a_warning(bucket, keyring):
    made = GeneratedArchive(bucket)
    made.back_up(0)
    for each in (keyring, None, keyring):
        made.keyring = each
        made.add()

    def warnings(**target):
        plan = plan_recovery(bucket, finished_backups(bucket), RecoveryTarget(**target), Keyring.read(os.environ))
        return plain_data_warnings("", plan, is_encrypted=True)

    with pytest.raises(Refused, match=REFUSAL):
        warnings()
    with pytest.raises(Refused, match=REFUSAL):
        list(open_pieces(made.archive, range(1, 4), made.gtids(1, 3), keyring))
    assert not warnings(until=made.archive.piece(1).newest)
    accept_unencrypted("unencrypted", "a-backup")
    assert len(warnings()) == 1


def test_only_an_encrypted_upload_is_imported(bucket, keyring):
    assert StoredFile(bucket, upload_file(bucket, [b"DO 1;"], keyring), keyring).is_upload
    bucket.put("imports/own.sql", b"DO 1;")
    for key in ("imports/own.sql", upload_file(bucket, [b"DO 1;"], None)):
        with pytest.raises(Refused, match=REFUSAL):
            StoredFile(bucket, key, keyring)
