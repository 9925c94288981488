"""The stored format of a physical backup, which docs/formats.md describes.

Each object is an encrypted sequence of frames, which hold the clone's packets.
"""

import base64
import io
import json
import os
from collections.abc import Callable, Iterator, Mapping
from contextlib import ExitStack, closing
from dataclasses import dataclass
from typing import Any

import zstandard

from steps.backups.documents import InvalidDump, loads
from steps.backups.dump_format.manifest import MANIFEST, BaseReference, Manifest
from steps.backups.dump_format.source import FolderSource, S3Source, Source, read_all
from steps.backups.encryption import Cipher, Keyring
from steps.backups.physical.base import Base
from steps.backups.physical.delta import DeltaCodec, WrongBlock
from steps.backups.physical.frames import DamagedObject, read_exactly, read_frame, reporting_damage
from steps.backups.physical.protocol import DESCRIPTOR_FORMAT, VERSION, Stage, State
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import StepError

PARAMETERS = "parameters.zst"
"""Name of the object that lists the donor's plugins, collations and settings."""
DDL, FILES, DROPPED = "ddl", "files", "dropped"
"""Names of the three lists of file descriptors that are stored for a clone stage.

`DDL` lists the changes since the previous stage, `FILES` lists the stage's files, and `DROPPED` lists the files that
were dropped during the stage.
"""

_CREDENTIALS = "credentials"


@dataclass(frozen=True)
class DataObject:
    """An S3 object that holds complete chunks of one clone stage.

    The chunks need not be consecutive. Some between `first_chunk` and `last_chunk` may be in other objects.
    """

    name: str
    stage: int
    first_chunk: int
    last_chunk: int


@dataclass(frozen=True)
class RootAccount:
    """The source's administrator account at the time of the backup."""

    user: str
    host: str
    password: str

    def __repr__(self) -> str:
        return f"RootAccount({self.user!r}, {self.host!r})"

    def seal(self, cipher: Cipher) -> str:
        return base64.b64encode(cipher.seal(_CREDENTIALS, json.dumps(vars(self)).encode())).decode()


@dataclass(frozen=True)
class Recording:
    """The description of a recorded clone, which is stored in the ``physical`` field of ``tiphys.json``.

    Attributes:
        protocol: Version of the clone plugin's protocol.
        settings: The variables that a recipient compares with its own: version, version_compile_os,
            version_compile_machine, innodb_page_size, character_set_server, character_set_filesystem, collation_server.
        plugins: Library of each plugin that a recipient needs, or an empty string if the plugin is built in.
        encrypted_tablespaces: Number of encrypted tablespaces and logs. If there are any, a recipient needs a keyring.
        stages: The descriptor that starts each stage.
        credentials: The encrypted `RootAccount`.
    """

    protocol: int
    settings: Mapping[str, str]
    plugins: Mapping[str, str]
    stages: Mapping[int, State]
    objects: tuple[DataObject, ...]
    encrypted_tablespaces: int = 0
    credentials: str = ""

    @property
    def disk_bytes(self) -> int:
        """The approximate size of the restored data directory, including the redo log.

        Each clone stage reports an estimate of the whole size, so the estimates are not added up.
        """
        return max((state.disk for state in self.stages.values()), default=0)

    def to_json(self) -> dict[str, Any]:
        return {
            "protocol": self.protocol,
            "descriptorFormat": DESCRIPTOR_FORMAT,
            "settings": dict(self.settings),
            "plugins": dict(self.plugins),
            "encryptedTablespaces": self.encrypted_tablespaces,
            "credentials": self.credentials,
            "stages": [state._asdict() for state in self.stages.values()],
            "objects": {item.name: [item.stage, item.first_chunk, item.last_chunk] for item in self.objects},
        }

    @classmethod
    def of(cls, manifest: Manifest) -> Recording:
        """Parse a manifest's `physical` field, which is readable without the encryption key.

        Raises:
            InvalidDump: The field is missing or damaged, or describes a newer clone protocol.
        """
        if (record := manifest.physical) is None:
            raise InvalidDump(f"{manifest.name} is a dump, not a physical backup. Use restore or decrypt-backup.")
        try:
            if record["descriptorFormat"] != DESCRIPTOR_FORMAT or record["protocol"] > VERSION:
                raise InvalidDump(
                    f"{manifest.name} uses a newer clone protocol. Use the version of Tiphys that created it."
                )
            return cls(
                int(record["protocol"]),
                dict(record["settings"]),
                dict(record["plugins"]),
                {int(state["stage"]): State(**state) for state in record["stages"]},
                tuple(DataObject(name, *values) for name, values in record["objects"].items()),
                int(record["encryptedTablespaces"]),
                str(record["credentials"]),
            )
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            raise InvalidDump(f"{MANIFEST} of {manifest.name} is damaged: {type(error).__name__} {error}") from error


class PhysicalBackup:
    """Thread-safe read access to a physical backup. The encryption keys are read from environment variables.

    Attributes:
        manifest: The authenticated manifest. The backup contains every transaction in the manifest's `gtid_executed`,
            and none outside its `gtid_after`.

    Raises:
        StepError: The backup is unfinished or not a physical one, its key or its base is missing, or its manifest was
            modified.
    """

    def __init__(self, source: Source) -> None:
        self.source = source
        try:
            content = read_all(source, MANIFEST)
        except ObjectNotFound as error:
            raise StepError(
                f"{source.place} has no {MANIFEST}. The backup does not exist or was never finished."
            ) from error
        self.manifest = Manifest.parse(content, physical=True)
        self.recording = Recording.of(self.manifest)
        if not self.manifest.encryption:
            raise InvalidDump(
                f"{MANIFEST} of {source.place} was modified: it lists no encryption, but a physical backup is always "
                "encrypted."
            )
        self._cipher = Cipher.of(loads(MANIFEST, content), Keyring.read(os.environ))
        self._base = _open_base(source, self.manifest.name, self.manifest.base) if self.manifest.base else None
        self._file_copy_objects = {item.name for item in self.recording.objects if item.stage == Stage.FILE_COPY}

    @property
    def data_bytes(self) -> int:
        """The uncompressed size of all data objects."""
        return sum(self.manifest.files[item.name].data_bytes or 0 for item in self.recording.objects)

    def root_account(self) -> RootAccount:
        stream = self._cipher.open(_CREDENTIALS, io.BytesIO(base64.b64decode(self.recording.credentials)))
        return RootAccount(**json.loads(read_exactly(stream, 1 << 20)))

    def check_listing(self) -> None:
        """Raise DamagedObject if an object is missing or has the wrong size. No object is read."""
        if error := missing_object(self.source, self.manifest):
            raise error
        if self._base and (error := missing_object(self._base.source, self._base.manifest)):
            raise error

    def frames(self, name: str, skip: Callable[[int], bool] = lambda chunk: False) -> Iterator[bytes]:
        """Yield the decompressed frames of an object, or nothing if the manifest does not list it.

        A frame contains complete packets from a single chunk. A data block and its descriptor are in the same frame.

        Raises:
            DamagedObject: The object is missing or damaged.
            Temporary: S3 is unavailable.
        """
        if name not in self.manifest.files:
            return
        with reporting_damage(self.source.place, name), ExitStack() as stack:
            decode: Callable[[bytes], bytes] = zstandard.ZstdDecompressor().decompress
            if self._base and name in self._file_copy_objects:
                decode = stack.enter_context(closing(DeltaCodec(self._base))).decode
            stream = stack.enter_context(closing(self.source.open(name)))
            while frame := read_frame(stream):
                chunk, content = frame
                try:
                    if not skip(chunk):
                        yield decode(content)
                except WrongBlock as error:
                    raise DamagedObject(self.source.place, name, "does not match its base") from error


def missing_object(source: Source, manifest: Manifest) -> DamagedObject | None:
    """Return the error for the first object that is missing or has the wrong size. No object is read."""
    sizes = source.files()
    for name, file in manifest.files.items():
        if sizes.get(name) != file.size:
            problem = f"has {sizes[name]} bytes instead of {file.size}" if name in sizes else "is missing"
            return DamagedObject(source.place, name, problem)
    return None


def _open_base(source: Source, differential: str, wanted: BaseReference) -> Base:
    needs = f"{differential} is a differential, and needs its base {wanted.name}"
    if not isinstance(source, FolderSource | S3Source):
        raise StepError(f"{needs}. Read it from a bucket or a directory.")
    beside = source.beside(wanted.name)
    try:
        base = Base(beside)
    except ObjectNotFound as error:
        raise StepError(f"{needs} in {beside.place}. Copy the base there, or use a different backup.") from error
    if base.reference != wanted:
        raise StepError(f"{needs}, but {beside.place} holds another backup. Use a different backup.")
    return base
