"""Tests that a backup can be decrypted only with the right key, and that any modification is detected."""

import base64
import io
import json
import os
from pathlib import Path

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from steps.backups.dump_format.manifest import File, Manifest
from steps.backups.dump_format.source import FolderSource, read_all
from steps.backups.encryption import SEGMENT, TAG_BYTES, Cipher, DecryptionError, Key, Keyring
from steps.core.errors import BadParameters, StepError
from tests.help.backups.keys import new_key

HEAD = 40


def ring(current: str, *previous: str) -> Keyring:
    found = Keyring.read({"TIPHYS_BACKUP_KEY": current, "TIPHYS_BACKUP_KEYS_PREVIOUS": " ".join(previous)})
    assert found is not None
    return found


@pytest.fixture
def cipher() -> Cipher:
    return Cipher.new(ring(new_key()), "demo-1")


def decrypt(cipher: Cipher, name: str, stored: bytes, size: int = 1000) -> bytes:
    stream, content = cipher.open(name, io.BytesIO(stored)), b""
    while part := stream.read(size):
        content += part
    return content


@settings(max_examples=40, deadline=None)
@given(
    length=st.sampled_from([0, 1, SEGMENT - 1, SEGMENT, SEGMENT + 1, 2 * SEGMENT, 3 * SEGMENT + 7]),
    cuts=st.lists(st.integers(0, 3 * SEGMENT), max_size=4),
    size=st.integers(1000, 3 * SEGMENT),
)
def test_content_round_trips_for_any_write_and_read_sizes(length: int, cuts: list[int], size: int) -> None:
    cipher, content = Cipher.new(ring(new_key()), "demo-1"), os.urandom(length)
    sealer, stored, start = cipher.sealer("a@@0.tsv.zst"), b"", 0
    for cut in sorted(min(cut, length) for cut in cuts):
        stored += sealer.seal(content[start:cut], False)
        start = cut
    stored += sealer.seal(content[start:], True)
    assert decrypt(cipher, "a@@0.tsv.zst", stored, size) == content
    segments = length // SEGMENT + 1
    assert len(stored) == HEAD + length + segments * TAG_BYTES
    assert length < 8 or content not in stored


def test_encrypting_twice_gives_different_ciphertext(cipher: Cipher) -> None:
    assert cipher.seal("a", b"x" * 100) != cipher.seal("a", b"x" * 100)


STORED = SEGMENT + TAG_BYTES


@pytest.mark.parametrize(
    ("description", "damage"),
    [
        ("a flipped bit", lambda s: s[:70_000] + bytes([s[70_000] ^ 1]) + s[70_001:]),
        ("a flipped bit of the salt", lambda s: s[:20] + bytes([s[20] ^ 1]) + s[21:]),
        ("no last segment", lambda s: s[: HEAD + 2 * STORED]),
        ("no last byte", lambda s: s[:-1]),
        ("a byte too many", lambda s: s + b"x"),
        ("segments in another order", lambda s: s[:HEAD] + s[HEAD + STORED : HEAD + 2 * STORED] + s[HEAD:]),
        ("two segments swapped", lambda s: _swapped(s)),
        ("a segment left out", lambda s: s[:HEAD] + s[HEAD + STORED :]),
        ("a segment twice", lambda s: s[: HEAD + STORED] + s[HEAD:]),
        ("the head only", lambda s: s[:HEAD]),
        ("half a head", lambda s: s[:20]),
        ("nothing", lambda s: b""),
        ("not encrypted", lambda s: b"(\xb5/\xfd" + bytes(5000)),
    ],
)
def test_modified_ciphertext_is_rejected(cipher: Cipher, description: str, damage: object) -> None:
    stored = cipher.seal("a@@0.tsv.zst", os.urandom(2 * SEGMENT + 500))
    assert callable(damage)
    with pytest.raises(DecryptionError, match="a@@0.tsv.zst"):
        decrypt(cipher, "a@@0.tsv.zst", damage(stored))


def _swapped(stored: bytes) -> bytes:
    first, second = HEAD + STORED, HEAD + 2 * STORED
    return stored[:HEAD] + stored[first:second] + stored[HEAD:first] + stored[second:]


def test_no_byte_of_a_damaged_segment_is_returned(cipher: Cipher) -> None:
    content = os.urandom(3 * SEGMENT)
    stored = bytearray(cipher.seal("a", content))
    stored[HEAD + STORED + 5] ^= 1
    stream, returned = cipher.open("a", io.BytesIO(bytes(stored))), b""
    with pytest.raises(DecryptionError, match="segment 1"):
        while part := stream.read(7777):
            returned += part
    assert returned == content[:SEGMENT]


@pytest.mark.parametrize("cut", [1, TAG_BYTES, 1000 + TAG_BYTES])
def test_truncated_file_fails_on_every_later_read(cipher: Cipher, cut: int) -> None:
    stored = cipher.seal("a", os.urandom(SEGMENT + 1000))
    stream = cipher.open("a", io.BytesIO(stored[:-cut]))
    with pytest.raises(DecryptionError):
        while stream.read(1 << 20):
            pass
    # A further read must fail too, because an empty result would look like the end of the file.
    with pytest.raises(DecryptionError):
        stream.read(1)


def test_ciphertext_is_bound_to_its_file_name_and_backup(cipher: Cipher) -> None:
    stored = cipher.seal("a@0.tsv.zst", b"rows")
    with pytest.raises(DecryptionError, match="damaged, truncated or replaced"):
        decrypt(cipher, "a@@0.tsv.zst", stored)
    keyring = ring(new_key())
    first, second = Cipher.new(keyring, "demo-1"), Cipher.new(keyring, "demo-2")
    with pytest.raises(DecryptionError):
        decrypt(second, "a", first.seal("a", b"rows"))


def manifest(**files: File) -> Manifest:
    return Manifest("demo-1", "demo", "tiphys", "s", "p", "9.7.4", "", "b", "e", {"shop": {"t": 3}}, files=files)


def stored_manifest(cipher: Cipher) -> bytes:
    chunk = File(10, "0" * 64, 3, 20, "f" * 64, {"low": ["6D61696C40"], "columns": ["email"]}, "e" * 64)
    return cipher.seal_manifest(manifest(a=chunk, b=File(1, "1" * 64)).dump())


def test_manifest_is_readable_without_the_key_but_hides_row_data(cipher: Cipher) -> None:
    content = stored_manifest(cipher)
    plain = Manifest.parse(content)
    assert (plain.name, plain.rows, plain.size) == ("demo-1", 3, 11)
    assert plain.encryption is not None and plain.encryption["key"]
    assert b"6D61696C40" not in content and b"f" * 64 not in content and b"email" not in content
    again = Manifest.parse(cipher.open_manifest(content))
    assert again.files["a"].keys == {"low": ["6D61696C40"], "columns": ["email"]}
    assert b"e" * 64 not in content and again.files["a"].data_blake3 == "e" * 64
    assert again.files["a"].data_sha256 == "f" * 64 and again.files["b"].keys is None


@pytest.mark.parametrize("key", ["name", "bytes", "gtidExecuted", "files", "sealed", "encryption"])
def test_modified_manifest_is_rejected(cipher: Cipher, key: str) -> None:
    document = json.loads(stored_manifest(cipher))
    if key == "files":
        document["files"]["b"]["sha256"] = "2" * 64
    elif key == "encryption":
        del document["encryption"]["mac"]
    else:
        document[key] = "other"
    with pytest.raises(DecryptionError, match="tiphys.json of .* was modified"):
        cipher.open_manifest(json.dumps(document).encode())


def test_keys_can_be_rotated() -> None:
    old, new = new_key(), new_key()
    content = stored_manifest(Cipher.new(ring(old), "demo-1"))
    document = json.loads(content)
    for keyring in (ring(old), ring(new, old), ring(old, new), ring(new, new_key(), old)):
        Cipher.of(document, keyring).open_manifest(content)
    assert Cipher.new(ring(new, old), "demo-2").description["key"] == Key.parse(new, "").fingerprint


def test_missing_key_wrong_key_and_unknown_scheme_have_distinct_errors() -> None:
    right, wrong = new_key(), new_key()
    document = json.loads(stored_manifest(Cipher.new(ring(right), "demo-1")))
    fingerprint = Key.parse(right, "").fingerprint
    with pytest.raises(
        StepError, match=f"no key is configured.*tiphys-backup-key to the key with fingerprint {fingerprint}"
    ):
        Cipher.of(document, None)
    other = Key.parse(wrong, "").fingerprint
    with pytest.raises(
        StepError, match=f"fingerprint {fingerprint}, but .* tiphys-backup-key has only {other}"
    ) as caught:
        Cipher.of(document, ring(wrong))
    assert right not in str(caught.value) and wrong not in str(caught.value)
    with pytest.raises(StepError, match="'ROT13', but .* supports only AES-256-GCM.*newer"):
        Cipher.of({**document, "encryption": {**document["encryption"], "scheme": "ROT13"}}, ring(right))
    with pytest.raises(DecryptionError, match="data key cannot be decrypted"):
        Cipher.of({**document, "name": "demo-2"}, ring(right))


@pytest.mark.parametrize(
    ("environment", "message"),
    [
        ({"TIPHYS_BACKUP_KEY": "secret!secret!"}, "14 characters. is not valid base64.*openssl rand -base64 32"),
        ({"TIPHYS_BACKUP_KEY": base64.b64encode(b"x" * 16).decode()}, "has 16 bytes; expected 32"),
        ({"TIPHYS_BACKUP_KEYS_PREVIOUS": new_key()}, "no current key"),
        ({"TIPHYS_BACKUP_KEY": new_key(), "TIPHYS_BACKUP_KEYS_PREVIOUS": "eA=="}, "1 bytes.*key previous"),
    ],
)
def test_malformed_key_is_rejected_without_being_shown(environment: dict[str, str], message: str) -> None:
    with pytest.raises(BadParameters, match=message) as caught:
        Keyring.read(environment)
    assert not any(value in str(caught.value) for value in environment.values() if len(value) > 4)
    assert Keyring.read({"TIPHYS_BACKUP_KEY": " \n"}) is None


def test_repr_does_not_contain_keys() -> None:
    key = os.urandom(32)
    shown = repr(ring(base64.b64encode(key).decode()))
    assert repr(key) not in shown and base64.b64encode(key).decode() not in shown


def test_folder_source_decrypts_transparently(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    key = new_key()
    cipher = Cipher.new(ring(key), "demo-1")
    (tmp_path / "@.json").write_bytes(cipher.seal("@.json", b"{}"))
    (tmp_path / "tiphys.json").write_bytes(stored_manifest(cipher))
    with pytest.raises(StepError, match="no key is configured"):
        read_all(FolderSource(tmp_path), "@.json")
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", key)
    source = FolderSource(tmp_path)
    assert read_all(source, "@.json") == b"{}"
    assert Manifest.parse(read_all(source, "tiphys.json")).files["a"].data_sha256 == "f" * 64


def test_unencrypted_folder_is_read_despite_a_key(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("TIPHYS_BACKUP_KEY", new_key())
    (tmp_path / "@.json").write_bytes(b"{}")
    (tmp_path / "tiphys.json").write_bytes(manifest().dump())
    source = FolderSource(tmp_path)
    assert read_all(source, "@.json") == b"{}" == read_all(source, "@.json")
