"""Client-side streaming encryption of backups with AES-256-GCM.

The Secret ``tiphys-backup-key`` holds the current key (`key`, 32 bytes in base64) and the keys of older backups
(`previous`). Each backup has its own random data key. ``tiphys.json`` stores the data key, wrapped with the Secret's
key, and the fingerprint of that wrapping key. Key rotation therefore affects only new backups and rewrites nothing.

An encrypted file consists of MAGIC, a random salt, and segments of SEGMENT bytes, each with its tag. The last segment
is shorter and may be empty. The file key is derived from the data key and the salt with HKDF-SHA-256. Each nonce
encodes the segment's number and a last-segment flag. The file name is authenticated as associated data. If a file is
truncated, reordered, swapped or modified, decryption fails before any byte of the affected segment is returned.

``tiphys.json`` stays readable, so that listing and pruning need no key. It is authenticated with HMAC-SHA-256, and the
fields that reveal row data (key values and hashes of uncompressed rows) are encrypted.
"""

import base64
import binascii
import hmac
import io
import json
import os
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any, Protocol

lazy from cryptography.exceptions import InvalidTag
lazy from cryptography.hazmat.primitives.ciphers.aead import AESGCM
lazy from cryptography.hazmat.primitives.hashes import SHA256
lazy from cryptography.hazmat.primitives.kdf.hkdf import HKDF

from steps.backups.documents import dumps, loads
from steps.backups.key_policy import ACCEPTED_VARIABLE, KEY_VARIABLE, SECRET, require_no_key_needed
from steps.core.advice import manual
from steps.core.errors import BadParameters, Refused, StepError

SCHEME = "AES-256-GCM"
VARIABLES = {KEY_VARIABLE: "key", "TIPHYS_BACKUP_KEYS_PREVIOUS": "previous"}
"""Maps each environment variable to the Secret key that provides its value."""
PASSED_VARIABLE = "TIPHYS_BACKUP_KEY_PASSED"
"""Set for each step that receives `VARIABLES`. Only then does their absence mean that the Secret has no key."""
HOW_TO_ACCEPT = "If you trust it, run restore, recover-table or verify-backup with backup=NAME and accept=unencrypted."
PLAIN = ""
"""Takes the place of the fingerprint for an object that is not encrypted."""

SEGMENT = 128 * 1024
MAGIC = b"tiphys\x00\x01"
SALT_BYTES, TAG_BYTES, NONCE_BYTES = 32, 16, 12
HEADER_BYTES = len(MAGIC) + SALT_BYTES
_FILE = "tiphys.json"
_PRIVATE = ("keys", "dataSha256", "dataBlake3")
"""Fields of a file's entry in ``tiphys.json`` that reveal row data."""


class DecryptionError(StepError):
    """A file or ``tiphys.json`` failed authentication with this key."""


class Readable(Protocol):
    """A readable stream of stored bytes."""

    def read(self, size: int, /) -> bytes:
        """Return up to `size` bytes, or no bytes at the end of the stream."""
        ...

    def close(self) -> None: ...


@dataclass(frozen=True)
class Key:
    """A 32-byte encryption key from the Secret."""

    raw: bytes = field(repr=False)

    @property
    def fingerprint(self) -> str:
        """A short hash that identifies the key without revealing it."""
        return hmac.digest(self.raw, b"tiphys backup key", "sha256").hex()[:16]

    @classmethod
    def parse(cls, text: str, where: str) -> Key:
        """Parse a base64 key. `where` names its source in error messages.

        Raises:
            BadParameters: The text is not 32 bytes in base64. The message does not include the key.
        """
        expected = f"expected 32 random bytes in base64. Check {where}. To generate a key, run: openssl rand -base64 32"
        try:
            raw = base64.b64decode(text, validate=True)
        except binascii.Error, ValueError:
            raise BadParameters(f"The backup key ({len(text)} characters) is not valid base64; {expected}") from None
        if len(raw) != 32:
            raise BadParameters(f"The backup key has {len(raw)} bytes; {expected}")
        return cls(raw)


@dataclass(frozen=True)
class Keyring:
    """The configured keys. `current` encrypts new backups, and all keys can decrypt.

    Unencrypted data must not be used, unless a person has accepted it for this run (`accepts_plain`).
    """

    current: Key
    previous: tuple[Key, ...] = ()
    accepts_plain: bool = False

    @classmethod
    def read(cls, environment: Mapping[str, str]) -> Keyring | None:
        """Read the keys from environment variables. Return None if there are none.

        Raises:
            BadParameters: A key is malformed, or there are previous keys but no current key.
            Refused: There is no key, but the installation has used or requires one.
        """
        (current_variable, key), (previous_variable, previous) = VARIABLES.items()
        current, older = environment.get(current_variable, "").strip(), environment.get(previous_variable, "").split()
        if not current:
            if older:
                raise BadParameters(
                    f"The Secret {SECRET} has previous keys but no current key, so new backups would not be "
                    f"encrypted. Set `{key}` in the Secret."
                )
            require_no_key_needed(environment)
            return None
        return cls(
            Key.parse(current, f"Secret {SECRET}, key {key}"),
            tuple(Key.parse(text, f"Secret {SECRET}, key {previous}") for text in older),
            accepts_plain=ACCEPTED_VARIABLE in environment,
        )

    def find(self, fingerprint: str) -> Key | None:
        return next((key for key in (self.current, *self.previous) if key.fingerprint == fingerprint), None)


def fingerprints_of(keyring: Keyring | None) -> frozenset[str]:
    """Return the fingerprints of the data that may be restored."""
    if keyring is None:
        return frozenset({PLAIN})
    keys = frozenset(key.fingerprint for key in (keyring.current, *keyring.previous))
    return keys | {PLAIN} if keyring.accepts_plain else keys


def check_plain_allowed(keyring: Keyring | None, name: str, action: str) -> None:
    """Raise Refused if the unencrypted data `name` must not be used. `action` says what to do instead."""
    if PLAIN not in fingerprints_of(keyring):
        raise plain_refusal(name, action)


def plain_refusal(name: str, action: str) -> Refused:
    reason = (
        f"{name} is not encrypted, although this installation uses a backup key. Anyone who can write to the bucket "
        "could have put it there."
    )
    return Refused(f"{reason} {action}", advice=[manual(action, reason)])


def fingerprint_in(encryption: object) -> str:
    """Return the key's fingerprint from the ``encryption`` field of a manifest, or `PLAIN`."""
    return str(encryption.get("key")) if encryption and isinstance(encryption, Mapping) else PLAIN


class Cipher:
    """A thread-safe cipher for the files of one backup.

    Args:
        description: The ``encryption`` field of ``tiphys.json``: the scheme, key fingerprint and wrapped data key.
    """

    def __init__(self, data_key: bytes, description: Mapping[str, Any]) -> None:
        self._data_key, self.description = data_key, dict(description)

    @classmethod
    def new(cls, keyring: Keyring, backup: str) -> Cipher:
        """Return a cipher with a new random data key for a new backup."""
        data_key, nonce, key = os.urandom(32), os.urandom(NONCE_BYTES), keyring.current
        wrapped = nonce + AESGCM(key.raw).encrypt(nonce, data_key, _key_wrap_context(backup))
        return cls(
            data_key,
            {"scheme": SCHEME, "key": key.fingerprint, "dataKey": base64.b64encode(wrapped).decode()},
        )

    @classmethod
    def of(cls, manifest: Mapping[str, Any], keyring: Keyring | None) -> Cipher:
        """Return the cipher of an existing backup.

        Args:
            manifest: The parsed ``tiphys.json``, which must have an ``encryption`` field.

        Raises:
            StepError: The required key is not in the keyring, or the scheme is not supported.
            DecryptionError: The data key was modified, or was not wrapped with this key.
        """
        name, encryption = manifest.get("name"), manifest["encryption"]
        if not isinstance(encryption, dict) or encryption.get("scheme") != SCHEME:
            scheme = encryption.get("scheme") if isinstance(encryption, dict) else encryption
            raise StepError(
                f"Backup {name} is encrypted with {scheme!r:.40}, but this version of Tiphys supports only {SCHEME}. "
                "Use the version that created the backup, or a newer one."
            )
        fingerprint = str(encryption.get("key"))
        if keyring is None:
            raise StepError(
                f"Backup {name} is encrypted, but no key is configured. Set `{VARIABLES[KEY_VARIABLE]}` in "
                f"the Secret {SECRET} to the key with fingerprint {fingerprint}."
            )
        key = keyring.find(fingerprint)
        if key is None:
            available = ", ".join(item.fingerprint for item in (keyring.current, *keyring.previous))
            raise StepError(
                f"Backup {name} is encrypted with the key with fingerprint {fingerprint}, but the Secret {SECRET} has "
                f"only {available}. Add the backup's key to `previous` in the Secret."
            )
        try:
            wrapped = base64.b64decode(str(encryption["dataKey"]), validate=True)
            data_key = AESGCM(key.raw).decrypt(
                wrapped[:NONCE_BYTES], wrapped[NONCE_BYTES:], _key_wrap_context(str(name))
            )
        except InvalidTag, KeyError, ValueError:
            raise DecryptionError(
                f"{_FILE} of {name} was modified: its data key cannot be decrypted. Restore from a different backup."
            ) from None
        return cls(data_key, {key: encryption[key] for key in encryption if key != "mac"})

    def sealer(self, name: str) -> FileEncryptor:
        """Return a streaming encryptor for one file."""
        salt = os.urandom(SALT_BYTES)
        return FileEncryptor(name, salt, self._derive(b"file", salt))

    def seal(self, name: str, content: bytes) -> bytes:
        """Encrypt a whole file in memory."""
        return self.sealer(name).seal(content, True)

    def open(self, name: str, stored: Readable) -> DecryptingStream:
        """Return a stream that decrypts and authenticates a file as it is read."""
        return DecryptingStream(name, stored, lambda salt: self._derive(b"file", salt))

    def tagger(self) -> Callable[[bytes | memoryview], bytes]:
        """Return a function that gives equal content equal tags of 16 bytes (AES-GMAC).

        A collision cannot be constructed without the key, provided that the tags are stored only in encrypted files.
        """
        gcm = AESGCM(self._derive(b"tags", b""))
        return lambda content: gcm.encrypt(bytes(NONCE_BYTES), b"", content)

    def seal_manifest(self, content: bytes) -> bytes:
        """Return ``tiphys.json`` with its private fields encrypted and an HMAC added."""
        document = loads(_FILE, content)
        document.pop("sealed", None)
        private = {
            file: {key: entry.pop(key) for key in _PRIVATE if key in entry} for file, entry in document["files"].items()
        }
        if private := {file: fields for file, fields in private.items() if fields}:
            document["sealed"] = base64.b64encode(self.seal(_FILE, _canonical(private))).decode()
        document["encryption"] = self.description
        document["encryption"] = {**self.description, "mac": self._mac(document)}
        return dumps(document)

    def open_manifest(self, content: bytes) -> bytes:
        """Verify ``tiphys.json`` and return it with its private fields decrypted. The ``encryption`` field is kept.

        Raises:
            DecryptionError: The file was modified.
        """
        document = loads(_FILE, content)
        encryption = dict(document["encryption"])
        mac = str(encryption.pop("mac", ""))
        if not hmac.compare_digest(mac, self._mac({**document, "encryption": encryption})):
            raise DecryptionError(
                f"{_FILE} of {document.get('name')} was modified after it was written (its HMAC does not match) and "
                "cannot be trusted. Restore from a different backup."
            )
        if sealed := document.pop("sealed", None):
            stream = self.open(_FILE, io.BytesIO(base64.b64decode(sealed)))
            for file, fields in json.loads(read_to_end(stream)).items():
                document["files"][file] |= fields
        return dumps(document)

    def _mac(self, document: Mapping[str, Any]) -> str:
        return hmac.digest(self._derive(b"manifest", b""), _canonical(document), "sha256").hex()

    def _derive(self, purpose: bytes, salt: bytes) -> bytes:

        return HKDF(SHA256(), 32, salt, b"tiphys " + purpose).derive(self._data_key)


class FileEncryptor:
    """Encrypts one file incrementally."""

    def __init__(self, name: str, salt: bytes, key: bytes) -> None:

        self._name, self._gcm, self._number = name, AESGCM(key), 0
        self._pending = b""
        self._head = MAGIC + salt

    def seal(self, content: bytes, last: bool) -> bytes:
        """Add content and return the encrypted segments that are now complete. `last` marks the end of the file."""
        parts, self._head = [self._head], b""
        content = self._pending + content
        view, start = memoryview(content), 0
        # Emit each segment as soon as it is full. As a result, the last segment may be empty.
        while len(content) - start >= SEGMENT:
            parts.append(self._encrypt_segment(view[start : start + SEGMENT], False))
            start += SEGMENT
        self._pending = content[start:]
        if last:
            parts.append(self._encrypt_segment(self._pending, True))
        return b"".join(parts)

    def _encrypt_segment(self, content: bytes | memoryview, last: bool) -> bytes:
        nonce = _nonce(self._number, last)
        self._number += 1
        return self._gcm.encrypt(nonce, content, self._name.encode() + b"\0" + nonce)


class DecryptingStream:
    """A stream of a file's decrypted content. Each segment is authenticated before any of it is returned."""

    def __init__(self, name: str, stored: Readable, derive: Any) -> None:
        self._name, self._stored, self._derive = name, stored, derive
        self._number, self._ended = 0, False
        self._gcm: Any = None
        self._buffer, self._plaintext, self._offset = b"", b"", 0

    def read(self, size: int, /) -> bytes:
        """Return up to `size` bytes, or no bytes at the end of the file.

        Raises:
            DecryptionError: The file is damaged, truncated or replaced.
        """
        while self._offset == len(self._plaintext) and not self._ended:
            self._plaintext, self._offset = self._segment(), 0
        part = self._plaintext[self._offset : self._offset + size]
        self._offset += len(part)
        return part

    def resume(self, header: bytes, position: int) -> None:
        """Go to a position of the content, in a new stream whose stored bytes start at `stored_offset(position)`."""
        self._buffer = header
        self._number, skipped = divmod(position, SEGMENT)
        self.read(skipped)

    def close(self) -> None:
        self._stored.close()

    def _fill(self, size: int) -> None:
        parts, buffered = [self._buffer], len(self._buffer)
        while buffered < size and (part := self._stored.read(size - buffered)):
            parts.append(part)
            buffered += len(part)
        self._buffer = b"".join(parts)

    def _segment(self) -> bytes:

        if self._gcm is None:
            self._fill(HEADER_BYTES)
            head, self._buffer = self._buffer, b""
            if len(head) < HEADER_BYTES or not head.startswith(MAGIC):
                raise DecryptionError(
                    f"{self._name} has no encryption header although {_FILE} says that it is encrypted. It was "
                    "truncated or replaced. Restore from a different backup."
                )
            self._gcm = AESGCM(self._derive(head[len(MAGIC) :]))
        stored = SEGMENT + TAG_BYTES
        # Read one extra byte to find out whether another segment follows.
        self._fill(stored + 1)
        content, self._buffer = self._buffer[:stored], self._buffer[stored:]
        last = not self._buffer
        nonce = _nonce(self._number, last)
        try:
            plaintext: bytes = self._gcm.decrypt(nonce, content, self._name.encode() + b"\0" + nonce)
        except InvalidTag, ValueError:
            raise DecryptionError(
                f"{self._name} cannot be decrypted at segment {self._number}. It is damaged, truncated or replaced. "
                "Restore from a different backup."
            ) from None
        self._number += 1
        # Set `_ended` only after authentication succeeds. Otherwise, a read after a failure could report end of file.
        self._ended = last
        return plaintext


def stored_offset(position: int) -> int:
    """Return where an encrypted file has the segment that holds a position of its content."""
    return HEADER_BYTES + position // SEGMENT * (SEGMENT + TAG_BYTES)


def _nonce(number: int, last: bool) -> bytes:
    return number.to_bytes(NONCE_BYTES - 1, "big") + bytes([last])


def _key_wrap_context(backup: str) -> bytes:
    return b"tiphys data key of " + backup.encode()


def _canonical(document: Mapping[str, Any]) -> bytes:
    """Serialize JSON in a canonical form that is independent of key order and whitespace."""
    return json.dumps(document, sort_keys=True, separators=(",", ":")).encode()


def read_to_end(stream: Readable) -> bytes:
    parts = []
    while part := stream.read(1 << 20):
        parts.append(part)
    return b"".join(parts)
