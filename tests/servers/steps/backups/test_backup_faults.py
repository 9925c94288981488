"""Tests of backups and restores while S3 fails.

Each operation must either succeed, or fail with a clear error and leave nothing that looks complete.
"""

import json
import os
from collections.abc import Iterator
from contextlib import closing, nullcontext, suppress
from pathlib import Path
from typing import Any

import pytest

from steps.backups.catalog.listing import read_catalog
from steps.backups.dump_format.layout import backup_prefix
from steps.backups.dump_format.manifest import MANIFEST, Manifest
from steps.backups.dump_format.metadata import read_plan
from steps.backups.dump_format.server_schema import Selection
from steps.backups.dump_format.source import FolderSource, S3Source, Source
from steps.backups.dumping.memory import plan_memory
from steps.backups.encryption import Key, Keyring
from steps.backups.loading.rows import Target
from steps.backups.restoring.load import restore_from
from steps.clients.mysql.connection import query, session
from steps.clients.s3 import retry
from steps.clients.s3.bucket import Bucket
from steps.core.errors import BadParameters, Refused, StepError, Temporary
from steps.runbooks.backup.decrypt import FolderTarget, PrefixTarget, decrypt_files
from steps.runbooks.backup.job import BackupJob, back_up
from steps.runbooks.verify_backup.objects import check_objects
from tests.help.backups.keys import new_key
from tests.help.backups.server import alone
from tests.help.backups.server import standalone_server as standalone_server  # Imported as a pytest fixture.
from tests.help.cluster.installation import US, in_our_pod
from tests.help.mysql.group import ROOT, Server
from tests.help.s3.faults import ALWAYS, Fault, Proxy, bucket_of, retries
from tests.help.s3.faults import Server as S3Server
from tests.help.suite.selection import soak_but

TABLES = ("shop.large", "shop.small")


def least_memory() -> int:
    """Return the smallest memory limit, in MiB, at which a backup can use two reader connections.

    At this limit, even small chunks need multipart uploads.
    """
    for memory in range(1, 1000):
        with suppress(BadParameters):
            if plan_memory(memory, 2).readers == 2:
                return memory
    raise AssertionError("two readers need more than 1000 MiB")


MEMORY = least_memory()
MULTIPART_BYTES = plan_memory(MEMORY, 2).part_bytes + 1_500_000


@pytest.fixture(scope="module")
def sums(server: Server) -> dict[str, int]:
    """Create the schema shop, and return the checksums of its tables."""
    with session(server.address, 3306, ROOT) as connection:
        for statement in (
            "CREATE SCHEMA shop",
            "CREATE TABLE shop.large (id INT PRIMARY KEY, b LONGBLOB)",
            "CREATE TABLE shop.small (id INT PRIMARY KEY, note VARCHAR(50))",
            "INSERT INTO shop.small SELECT n, CONCAT('note ', n) FROM (WITH RECURSIVE r AS (SELECT 1 n UNION ALL"
            " SELECT n + 1 FROM r WHERE n < 500) SELECT n FROM r) numbers",
        ):
            query(connection, statement)
        for number in range(2):
            query(connection, "INSERT INTO shop.large VALUES (%s, %s)", [number, os.urandom(300_000)])
    return checksums(server)


def checksums(server: Server) -> dict[str, int]:
    connection = server.connect()
    found = {name: int(query(connection, f"CHECKSUM TABLE {name}")[0][1] or 0) for name in TABLES}
    connection.close()
    return found


@pytest.fixture(autouse=True)
def short_backoff(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(retry, "BACKOFF_SECONDS", (0.01, 0.02, 0.03))
    monkeypatch.delenv("TIPHYS_BACKUP_KEY", raising=False)


@pytest.fixture
def direct(faulty: tuple[S3Server, Proxy]) -> Iterator[Bucket]:
    """The bucket, accessed without the proxy."""
    with closing(bucket_of(faulty[0].environment())) as bucket:
        yield bucket


@pytest.fixture
def proxied(faulty: tuple[S3Server, Proxy]) -> Iterator[Bucket]:
    faulty[1].meet()
    with closing(bucket_of(faulty[0].environment(S3_ENDPOINT=faulty[1].url, S3_TIMEOUT_SECONDS="20"))) as bucket:
        yield bucket


@pytest.fixture
def no_backups(direct: Bucket) -> None:
    for key in direct.keys("backups/"):
        direct.delete(key)


def backup(server: Server, bucket: Bucket, keyring: Keyring | None = None) -> Manifest:
    topology = alone(server.address)
    selection = Selection(("shop",), exclude_users=("root", "repl"))
    return back_up(BackupJob(topology, ROOT, bucket, "tiphys", selection, parallel=2, keyring=keyring, memory=MEMORY))[
        0
    ]


@pytest.fixture(scope="module")
def manifest(server: Server, sums: dict[str, int], faulty: tuple[S3Server, Proxy]) -> Manifest:
    """The manifest of an intact backup, which is stored under the prefix `sound/`."""
    bucket = bucket_of(faulty[0].environment())
    manifest = backup(server, bucket)
    # Move the backup out of `backups/`, because other tests count the objects there.
    for key in bucket.keys(backup_prefix(manifest.name)):
        bucket.put(f"sound/{key.rpartition('/')[2]}", bucket.get(key))
        bucket.delete(key)
    bucket.close()
    return manifest


def restore(server: Server, source: Source, name: str) -> Any:
    return restore_from(source, Target(server.address, ROOT), name=name, only=["shop"], parallel=2)


def drop(server: Server) -> None:
    connection = server.connect()
    query(connection, "DROP SCHEMA IF EXISTS shop")
    connection.close()


def phases(server: Server) -> list[str]:
    connection = server.connect()
    found = [str(row[0]) for row in query(connection, "SELECT phase FROM tiphys.restores ORDER BY started DESC")]
    connection.close()
    return found


@pytest.fixture
def target(server: Server, manifest: Manifest) -> Server:
    """The server, after the schema `shop` has been dropped."""
    drop(server)
    return server


@pytest.fixture
def populated(server: Server, manifest: Manifest, direct: Bucket) -> None:
    """A server with the schema `shop`. One of its rows is so large that a backup needs a multipart upload."""
    with session(server.address, 3306, ROOT) as connection:
        if has_multipart_row(connection):
            return
        drop(server)
        restore(server, S3Source(direct, "sound/"), manifest.name)
        query(connection, "UPDATE shop.large SET b = %s WHERE id = 0", [os.urandom(MULTIPART_BYTES)])


def has_multipart_row(connection: Any) -> bool:
    exists = "SELECT 1 FROM information_schema.tables WHERE table_schema = 'shop' AND table_name = 'large'"
    longest = "SELECT MAX(LENGTH(b)) FROM shop.large"
    return bool(query(connection, exists)) and query(connection, longest) == [(MULTIPART_BYTES,)]


def assert_intact(bucket: Bucket, name: str) -> None:
    manifest = Manifest.parse(bucket.get(backup_prefix(name) + MANIFEST))
    found = check_objects(bucket, backup_prefix(name), manifest, 4)
    assert not found.damaged and not found.strangers and found.files == len(manifest.files)
    assert manifest.tables == {"shop": {"large": 2, "small": 500}}
    assert not bucket.client.list_multipart_uploads(Bucket=bucket.name).get("Uploads")


PART, END = "large.*partNumber=1", "tiphys.json"
TRANSIENT = {
    "part rejected": Fault("PUT", PART, answer=(500, "InternalError")),
    "slow down": Fault("PUT", "small", times=3, answer=(503, "SlowDown")),
    "part times out": Fault("PUT", PART, hang=True),
    "part interrupted": Fault("PUT", PART, cut_request=3_000_000),
    "part corrupted": Fault("PUT", PART, flip_request=3_000_000),
    "upload completion response lost": Fault("POST", "large.*uploadId", lose_answer=True),
    "manifest response lost": Fault("PUT", END, lose_answer=True),
    "listing fails": Fault("GET", "list-type", answer=(500, "InternalError")),
}


@pytest.mark.variation
@pytest.mark.usefixtures("no_backups", "populated")
@pytest.mark.parametrize("fault", soak_but(["part interrupted", "manifest response lost", "listing fails"], TRANSIENT))
def test_backup_succeeds_after_a_transient_fault(
    server: Server, proxied: Bucket, direct: Bucket, faulty: tuple[S3Server, Proxy], fault: str, capsys: Any
) -> None:
    injected = Fault(**{**vars(TRANSIENT[fault]), "hits": 0})
    faulty[1].meet(injected)
    done = backup(server, proxied)
    assert injected.hits > 0 and retries(capsys)
    assert_intact(direct, done.name)


PERSISTENT = {
    "parts rejected": [Fault("PUT", PART, times=ALWAYS, answer=(503, "SlowDown"))],
    "parts interrupted": [Fault("PUT", PART, times=ALWAYS, cut_request=2_000_000)],
    "manifest rejected": [Fault("PUT", END, times=ALWAYS, answer=(503, "SlowDown"))],
    "manifest responses lost": [
        Fault("PUT", END, times=ALWAYS, lose_answer=True),
        Fault("GET", END, times=99, answer=(500, "")),
    ],
    "all requests fail": [Fault("", "", skip=12, times=ALWAYS, answer=(503, "SlowDown"))],
    "manifest response lost and deletion fails": [
        Fault("PUT", END, times=ALWAYS, lose_answer=True),
        Fault("GET", END, times=ALWAYS, answer=(500, "")),
        Fault("DELETE", END, times=ALWAYS, answer=(503, "SlowDown")),
    ],
    "server unreachable": [
        Fault("PUT", "", skip=4, times=ALWAYS, cut_request=0),
        Fault("", "", skip=20, times=ALWAYS, cut_request=0),
    ],
}


@pytest.mark.quick_cases("all requests fail", "manifest rejected", "server unreachable")
@pytest.mark.usefixtures("no_backups", "populated")
@pytest.mark.parametrize("fault", PERSISTENT)
def test_backup_with_a_persistent_fault_never_looks_complete(
    server: Server, proxied: Bucket, direct: Bucket, faulty: tuple[S3Server, Proxy], fault: str, capsys: Any
) -> None:
    faulty[1].meet(*(Fault(**{**vars(each), "hits": 0}) for each in PERSISTENT[fault]))
    with pytest.raises(Temporary, match="S3 bucket tiphys.*tried 4 times") as caught:
        backup(server, proxied)
    assert caught.value.exit_code == 75
    left = direct.keys("backups/")
    ended = [key for key in left if key.endswith(END)]
    if fault == "manifest response lost and deletion fails":
        # The manifest was stored and could not be deleted, so the backup looks finished and must still be intact.
        assert_intact(direct, ended[0].split("/")[1])
        assert "files-not-removed" in capsys.readouterr().err
    else:
        assert not ended
        assert not left or fault in ("all requests fail", "server unreachable"), "files were left behind"
    for upload in direct.client.list_multipart_uploads(Bucket=direct.name).get("Uploads", []):
        direct.client.abort_multipart_upload(Bucket=direct.name, Key=upload["Key"], UploadId=upload["UploadId"])


WRONG = {
    "secret key": ({"AWS_SECRET_ACCESS_KEY": "wrong"}, "SignatureDoesNotMatch.*Check `secretKey`"),
    "bucket": ({"S3_BUCKET": "elsewhere"}, r"NoSuchBucket.*[^.]\. Create the bucket"),
    "rights": ({}, "AccessDenied.*bucket permissions"),
}


@pytest.mark.usefixtures("no_backups", "populated")
@pytest.mark.parametrize("wrong", WRONG)
def test_wrong_credentials_or_bucket_fail_without_retries(
    server: Server, faulty: tuple[S3Server, Proxy], direct: Bucket, wrong: str, capsys: Any
) -> None:
    changed, message = WRONG[wrong]
    if wrong == "rights":
        changed = {"AWS_ACCESS_KEY_ID": "stranger", "AWS_SECRET_ACCESS_KEY": faulty[0].user("stranger")}
    bucket = bucket_of(faulty[0].environment(**changed))
    for act in (lambda: backup(server, bucket), lambda: read_plan(S3Source(bucket, "sound/"))):
        with pytest.raises(StepError, match=message) as caught:
            act()
        assert caught.value.exit_code == 1
    bucket.close()
    assert not retries(capsys) and not direct.keys("backups/")


CHUNK = "sound/shop@large@.*zst"
READ_FAULTS = {
    "500": Fault("GET", CHUNK, answer=(500, "InternalError")),
    "slow down": Fault("GET", "sound/", skip=3, times=3, answer=(503, "SlowDown")),
    "timeout": Fault("GET", CHUNK, hang=True),
    "chunk interrupted": Fault("GET", CHUNK, cut_answer=200_000),
    "listing fails": Fault("GET", "list-type", answer=(500, "InternalError")),
    "slow connection": Fault("GET", CHUNK, drip=20_000),
}


@pytest.mark.variation
@pytest.mark.parametrize("fault", soak_but(["slow down", "chunk interrupted", "listing fails"], READ_FAULTS))
def test_restore_succeeds_after_a_transient_fault(
    target: Server,
    sums: dict[str, int],
    proxied: Bucket,
    faulty: tuple[S3Server, Proxy],
    fault: str,
    manifest: Manifest,
    capsys: Any,
) -> None:
    injected = Fault(**{**vars(READ_FAULTS[fault]), "hits": 0})
    faulty[1].meet(injected)
    restore(target, S3Source(proxied, "sound/"), manifest.name)
    assert injected.hits > 0 and (retries(capsys) or injected.drip)
    assert checksums(target) == sums


@pytest.mark.variation
def test_restore_interrupted_by_s3_stays_unfinished_and_resumes(
    target: Server, sums: dict[str, int], proxied: Bucket, faulty: tuple[S3Server, Proxy], manifest: Manifest
) -> None:
    faulty[1].meet(Fault("GET", CHUNK, times=ALWAYS, cut_answer=0))
    with pytest.raises(Temporary, match=r"S3 bucket tiphys: cannot read sound/shop@large.*tried 4 times") as caught:
        restore(target, S3Source(proxied, "sound/"), manifest.name)
    assert caught.value.exit_code == 75 and phases(target)[0] == "rows"
    faulty[1].meet()
    restore(target, S3Source(proxied, "sound/"), manifest.name)
    assert phases(target)[0] == "done" and checksums(target) == sums


def looks_complete(server: Server) -> bool:
    connection = server.connect()
    exists = query(connection, "SELECT 1 FROM information_schema.schemata WHERE schema_name = 'shop'")
    connection.close()
    return bool(exists) and phases(server)[0] == "done"


def flipped(content: bytes) -> bytes:
    return content[:-9] + bytes([content[-9] ^ 1]) + content[-8:]


def other_version(content: bytes, **changed: Any) -> bytes:
    return json.dumps({**json.loads(content), **changed}).encode()


DAMAGE = {
    "a flipped byte in a chunk": ("shop@large@@0.tsv.zst", flipped, "shop@large@@0.tsv.zst"),
    "a flipped byte in a definition": ("shop@small.sql", flipped, "shop@small.sql"),
    "a missing chunk": ("shop@large@@0.tsv.zst", lambda content: None, "has no shop@large@@0.tsv.zst"),
    "a truncated object": (
        "shop@large@@0.tsv.zst",
        lambda content: content[:-1],
        "has .* bytes, but tiphys.json lists",
    ),
    "a newer version": (
        MANIFEST,
        lambda content: other_version(content, format=3),
        "format 3, but this version of Tiphys reads only dumps of the formats",
    ),
    "invalid JSON": (MANIFEST, lambda content: content[:100], "tiphys.json is not valid JSON"),
}


@pytest.mark.parametrize("damage", DAMAGE)
def test_restore_of_a_damaged_backup_fails_and_names_the_damage(
    target: Server, direct: Bucket, damage: str, manifest: Manifest, request: pytest.FixtureRequest
) -> None:
    name, change, message = DAMAGE[damage]
    large = next(file for file in manifest.files if file.startswith("shop@large@") and file.endswith(".zst"))
    name, message = name.replace("shop@large@@0.tsv.zst", large), message.replace("shop@large@@0.tsv.zst", large)
    content = direct.get(f"sound/{name}")
    changed = change(content)
    if changed is None:
        direct.delete(f"sound/{name}")
    else:
        direct.put(f"sound/{name}", changed)
    try:
        with pytest.raises(StepError, match=message) as caught:
            restore(target, S3Source(direct, "sound/"), manifest.name)
    finally:
        direct.put(f"sound/{name}", content)
    assert not isinstance(caught.value, Temporary)
    assert not looks_complete(target)


@pytest.mark.parametrize("file", ["shop@large@.*zst", "shop@small.sql", "shop@small@.*zst$"])
def test_restore_detects_a_corrupted_download(
    target: Server, proxied: Bucket, faulty: tuple[S3Server, Proxy], manifest: Manifest, file: str
) -> None:
    faulty[1].meet(Fault("GET", f"sound/{file}", times=ALWAYS, flip_answer=-9))
    with pytest.raises(StepError, match=file.rstrip("$")) as caught:
        restore(target, S3Source(proxied, "sound/"), manifest.name)
    assert not isinstance(caught.value, Temporary)
    assert not looks_complete(target)


@pytest.mark.usefixtures("no_backups")
def test_encrypted_backup_restores_only_with_its_key(
    target: Server,
    sums: dict[str, int],
    manifest: Manifest,
    direct: Bucket,
    tmp_path: Path,
    monkeypatch: pytest.MonkeyPatch,
) -> None:
    restore(target, S3Source(direct, "sound/"), manifest.name)
    key = new_key()
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", key)
    done = backup(target, direct, Keyring.read(os.environ))
    assert_intact(direct, done.name)
    folder = backup_prefix(done.name)
    stored = {each: direct.get(each) for each in direct.keys(folder)}
    for each, content in stored.items():
        assert each.endswith(MANIFEST) == (not content.startswith(b"tiphys\x00\x01")), each
        # Exclude the list of privileges from the check. It contains "CREATE", but nothing secret.
        if each.endswith(MANIFEST):
            document = json.loads(content)
            del document["settings"]["privileges"]
            content = json.dumps(document).encode()
        assert b"note" not in content and b"CREATE" not in content, each
    drop(target)
    for wrong, message in (("", "no key is configured.*the key with fingerprint"), (new_key(), "the Secret .* has")):
        monkeypatch.setenv("TIPHYS_BACKUP_KEY", wrong)
        with pytest.raises(StepError, match=message):
            restore(target, S3Source(direct, folder), done.name)
    connection = target.connect()
    assert not query(connection, "SELECT 1 FROM information_schema.schemata WHERE schema_name = 'shop'")
    connection.close()
    # Rotate the encryption key, keeping the backup's key as a previous key, and then corrupt a chunk.
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", new_key())
    monkeypatch.setenv("TIPHYS_BACKUP_KEYS_PREVIOUS", f"{new_key()} {key}")
    chunk = next(each for each in stored if "large@" in each and each.endswith(".zst"))
    direct.put(chunk, flipped(stored[chunk]))
    with pytest.raises(StepError, match=r"large.*cannot be decrypted at segment"):
        restore(target, S3Source(direct, folder), done.name)
    direct.put(chunk, stored[chunk])
    drop(target)
    restore(target, S3Source(direct, folder), done.name)
    assert checksums(target) == sums
    # A decrypted copy loads like any other dump, without a key.
    source = S3Source(direct, folder)
    with pytest.raises(BadParameters, match="inside the backups folder"):
        PrefixTarget(direct, "backups/x/")
    decrypt_files(source, PrefixTarget(direct, "plain/demo/"))
    decrypt_files(source, FolderTarget(tmp_path / "plain"))
    with pytest.raises(Refused, match="not empty"):
        decrypt_files(source, FolderTarget(tmp_path / "plain"))
    monkeypatch.delenv("TIPHYS_BACKUP_KEY")
    monkeypatch.delenv("TIPHYS_BACKUP_KEYS_PREVIOUS")
    with pytest.raises(StepError, match="is not encrypted"):
        decrypt_files(S3Source(direct, "plain/demo/"), FolderTarget(tmp_path / "other"))
    assert {each.name for each in (tmp_path / "plain").iterdir()} == {each.rpartition("/")[2] for each in stored}
    for plain in (FolderSource(tmp_path / "plain"), S3Source(direct, "plain/demo/")):
        drop(target)
        restore(target, plain, done.name)
        assert checksums(target) == sums


@pytest.mark.variation
@pytest.mark.usefixtures("no_backups", "populated")
@pytest.mark.parametrize("failing", [(), ("PUT",), ("PUT", "DELETE")], ids=["finished", "cleaned up", "left over"])
def test_encrypted_backup_has_a_namespace_marker_only_while_it_is_unfinished(
    server: Server, proxied: Bucket, direct: Bucket, faulty: tuple[S3Server, Proxy], failing: tuple[str, ...]
) -> None:
    before = set(direct.keys("asked/"))
    faulty[1].meet(*(Fault(method, END, times=ALWAYS, answer=(503, "SlowDown")) for method in failing))
    with in_our_pod(), pytest.raises(Temporary) if failing else nullcontext():
        backup(server, proxied, Keyring(Key(os.urandom(32))))
    catalog = read_catalog(direct)
    unfinished = catalog.unfinished
    assert [item.owner for item in (*catalog.backups, *unfinished)] == [US] * (failing != ("PUT",))
    assert [(item.ours, item.namespace) for item in unfinished] == [(True, "tiphys")] * ("DELETE" in failing)
    assert set(direct.keys("asked/")) - before == {f"asked/{item.name}" for item in unfinished}
