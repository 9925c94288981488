"""Packs, the objects that hold the small files of an encrypted dump. They save three requests for each small table.

A pack is the concatenation of its files, each encrypted on its own. The manifest has each file's pack and offset.
"""

import hashlib
import threading
from collections.abc import Callable, Mapping

from steps.backups.dump_format.manifest import File, Manifest, Position

PREFIX = "@.pack."
MIN_TABLES = 100
"""A dump with fewer tables has no packs, so that release 0.9.0 can read it."""
MAX_FILE_BYTES = 128 * 1024
PACK_BYTES = 2**20
CACHE_BYTES = 32 * 2**20


def is_packable(name: str, size: int) -> bool:
    """The files of the whole instance stay separate, because they show who has begun an unfinished backup."""
    return size <= MAX_FILE_BYTES and not name.startswith("@.")


class PackWriter:
    """Collects files from several threads, and passes each full pack to `put`.

    Attributes:
        packs: The manifest entries of the packs that were passed on.
    """

    def __init__(self, put: Callable[[str, bytes], None]) -> None:
        self.packs: dict[str, File] = {}
        self._put = put
        self._content = bytearray()
        self._lock = threading.Lock()

    def add(self, content: bytes) -> Position:
        with self._lock:
            position = Position(self._name, len(self._content))
            self._content += content
        self.flush(PACK_BYTES)
        return position

    def flush(self, min_bytes: int = 1) -> None:
        """Pass on the current pack if it has at least `min_bytes`. Other threads can add files during its upload."""
        with self._lock:
            if len(self._content) < min_bytes:
                return
            name, content = self._name, bytes(self._content)
            self.packs[name] = File(len(content), hashlib.sha256(content).hexdigest())
            self._content.clear()
        self._put(name, content)

    @property
    def _name(self) -> str:
        return f"{PREFIX}{len(self.packs)}"


class PackReader:
    """Reads packed files from several threads.

    The first packs that are needed stay in memory, and files of the others are requested singly. Evicting packs
    instead could cost a whole pack for each file, because files are not read in the order of their packs.

    Args:
        read: Returns a number of bytes of a pack, given its name, the offset and that number.
    """

    def __init__(self, manifest: Manifest, read: Callable[[str, int, int], bytes]) -> None:
        self._packs = manifest.packs
        self._files = {name: (file.position, file.size) for name, file in manifest.files.items() if file.position}
        self._read = read
        self._cached: dict[str, bytes] = {}
        self._downloads: dict[str, threading.Lock] = {}  # One for each pack that stays in memory.
        self._room = CACHE_BYTES
        self._lock = threading.Lock()

    def __contains__(self, name: str) -> bool:
        return name in self._files

    def sizes(self, objects: Mapping[str, int]) -> dict[str, int]:
        """Replace the packs in a listing with their files. A pack of the wrong size has none."""
        whole = {name for name, pack in self._packs.items() if objects.get(name) == pack.size}
        packed = {name: size for name, (position, size) in self._files.items() if position.pack in whole}
        return {name: size for name, size in objects.items() if name not in self._packs} | packed

    def read(self, name: str) -> bytes:
        """Return a file as it is stored, without checking it."""
        (pack, offset), size = self._files[name]
        with self._lock:
            if pack not in self._downloads and self._packs[pack].size <= self._room:
                self._downloads[pack] = threading.Lock()
                self._room -= self._packs[pack].size
        if pack not in self._downloads:
            return self._read(pack, offset, size)
        with self._downloads[pack]:
            if pack not in self._cached:
                self._cached[pack] = self._read(pack, 0, self._packs[pack].size)
        return self._cached[pack][offset : offset + size]
