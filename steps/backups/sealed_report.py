"""Encrypts the files of a report that can contain row values.

The result consists of one line of JSON with the encryption, and a tar archive that is encrypted like a file of a
backup. `tiphys report` extracts it over the report's unencrypted files, which lack those values.
"""

import json
import os
import shutil
import tarfile
import tempfile
from collections.abc import Sequence
from pathlib import Path
from typing import IO, cast

from steps.backups.encryption import SEGMENT, Cipher, DecryptionError, Keyring
from steps.backups.key_policy import requires_encryption
from steps.core.errors import StepError
from steps.core.outputs import outputs_folder

SEALED = "report.sealed"
SEALED_HELP = "The parts of the report with row values, encrypted with the backup key. `tiphys report` opens them."
_MAX_HEADER_BYTES = 4096


def must_seal() -> bool:
    return requires_encryption(os.environ)


def seal_files(files: Sequence[Path]) -> Path | None:
    """Replace files with one encrypted file in the outputs folder. If the key is missing, only delete them."""
    try:
        keyring = _usable_keyring()
        return _write(files, Cipher.new(keyring, SEALED)) if keyring else None
    finally:
        for file in files:
            file.unlink()


def how_to_open(namespace: str) -> str:
    """Return the sentence that takes the place of the row values."""
    if _usable_keyring() is None:
        return "Row values and logs were left out, because the backup key is missing or invalid."
    run = os.environ.get("TIPHYS_WORKFLOW", "RUN")
    return (
        f"Row values and logs are encrypted with the backup key. To see them, run `tiphys report {run} -n {namespace}`."
    )


def open_files(path: Path, keyring: Keyring | None) -> list[Path]:
    """Extract an encrypted report into its folder, and return the files.

    Raises:
        StepError: The key is not in the keyring, or the file was modified.
    """
    extracted = []
    with path.open("rb") as stored:
        try:
            header = {"name": SEALED, "encryption": json.loads(stored.readline(_MAX_HEADER_BYTES))}
        except ValueError:
            raise DecryptionError(f"{SEALED} is damaged or was replaced.") from None
        content = cast(IO[bytes], Cipher.of(header, keyring).open(SEALED, stored))
        with tarfile.open(fileobj=content, mode="r|") as archive:
            for entry in archive:
                target = path.with_name(entry.name)
                with target.open("wb") as file:
                    shutil.copyfileobj(cast(IO[bytes], archive.extractfile(entry)), file)
                extracted.append(target)
    return extracted


def _usable_keyring() -> Keyring | None:
    try:
        return Keyring.read(os.environ)
    except StepError:
        return None


def _write(files: Sequence[Path], cipher: Cipher) -> Path:
    path = outputs_folder() / SEALED
    sealer = cipher.sealer(SEALED)
    with tempfile.TemporaryFile() as plain, path.open("wb") as stored:
        with tarfile.open(fileobj=plain, mode="w") as archive:
            for file in files:
                archive.add(file, file.name)
        plain.seek(0)
        stored.write(json.dumps(cipher.description).encode() + b"\n")
        while chunk := plain.read(SEGMENT):
            stored.write(sealer.seal(chunk, False))
        stored.write(sealer.seal(b"", True))
    return path
