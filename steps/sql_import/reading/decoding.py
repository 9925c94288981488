"""Removes the compression and the byte order mark of a SQL file, and converts UTF-16 to UTF-8."""

import codecs
import re
import struct
import zlib
from collections.abc import Iterable, Iterator

import zstandard

from steps.sql_import.reading.model import MIB, BadFile

_GZIP = b"\x1f\x8b"
_ZSTD = (b"\x28\xb5\x2f\xfd", b"\x50\x2a\x4d\x18")
"""The start of a frame, and of the skippable frame that pzstd writes first."""
_ZIP = b"PK\x03\x04"
_UNSUPPORTED = {b"BZh": "bzip2", b"\xfd7zXZ": "xz", b"7z\xbc\xaf": "7-Zip", b"Rar!": "RAR", b"\x04\x22\x4d\x18": "LZ4"}
_ZIP_HEADER = struct.Struct("<6xHH4xLL4xHH")
_ZIP_ENCRYPTED, _ZIP_HAS_DESCRIPTOR = 1, 8
_ZSTD_INPUT = 512
"""The decompressor has no output limit. This much input expands to at most 16 MiB."""
_CUT_OFF = "the compressed file is cut off. Copy or create it again"


class _Input:
    """A stream of chunks that can be read in pieces of any size."""

    def __init__(self, chunks: Iterable[bytes]) -> None:
        self._chunks = iter(chunks)
        self._rest = memoryview(b"")

    def peek(self, size: int) -> bytes:
        while len(self._rest) < size and (chunk := next(self._chunks, None)) is not None:
            self._rest = memoryview(bytes(self._rest) + chunk)
        return bytes(self._rest[:size])

    def take(self, size: int) -> bytes:
        """Return the next 1 to `size` bytes."""
        if not self.peek(1):
            raise BadFile(_CUT_OFF)
        piece, self._rest = self._rest[:size], self._rest[size:]
        return bytes(piece)

    def exactly(self, size: int) -> Iterator[bytes]:
        while size:
            piece = self.take(min(size, MIB))
            size -= len(piece)
            yield piece

    def put_back(self, data: bytes) -> None:
        self._rest = memoryview(data + bytes(self._rest))

    def __iter__(self) -> Iterator[bytes]:
        while self.peek(1):
            yield self.take(MIB)


def decoded(chunks: Iterable[bytes]) -> Iterator[bytes]:
    """Yield the text of a file in chunks of at most a few MiB. The format is detected from the content.

    Raises:
        BadFile: The file is damaged, is cut off or has an unsupported format.
    """
    try:
        yield from _text(_Input(_decompressed(_Input(chunks))))
    except (zlib.error, zstandard.ZstdError, UnicodeDecodeError) as error:
        raise BadFile(f"the file is damaged ({error}). Copy or create it again") from error


def _decompressed(source: _Input) -> Iterator[bytes]:
    start = source.peek(8)
    if start.startswith(_GZIP):
        while source.peek(1):
            yield from _inflated(source, zlib.MAX_WBITS | 16)
    elif start.startswith(_ZSTD):
        decompressor = zstandard.ZstdDecompressor(max_window_size=128 * MIB)
        while source.peek(1):
            frame = decompressor.decompressobj()
            while not frame.eof:
                yield frame.decompress(source.take(_ZSTD_INPUT))
            source.put_back(frame.unused_data)
    elif start.startswith(_ZIP):
        yield from _unzipped(source)
    else:
        yield from source


def _inflated(source: _Input, window_bits: int) -> Iterator[bytes]:
    stream = zlib.decompressobj(window_bits)
    output = b""
    while not stream.eof:
        output = stream.decompress(stream.unconsumed_tail if len(output) == MIB else source.take(MIB // 8), MIB)
        yield output
    source.put_back(stream.unused_data)


def _unzipped(source: _Input) -> Iterator[bytes]:
    """Yield the only file of a zip archive. Folders and the metadata that macOS adds are ignored."""
    files = 0
    while source.peek(4) == _ZIP:
        header = b"".join(source.exactly(_ZIP_HEADER.size))
        flags, method, expected, size, name_size, extra_size = _ZIP_HEADER.unpack(header)
        name = b"".join(source.exactly(name_size + extra_size))[:name_size]
        wanted = not name.endswith(b"/") and not name.startswith(b"__MACOSX/")
        files += wanted
        if files > 1 or flags & _ZIP_ENCRYPTED or method not in (0, zlib.DEFLATED):
            raise BadFile("the zip archive has several files, a password or an unsupported method. Unpack it first")
        checksum = 0
        for piece in _inflated(source, -zlib.MAX_WBITS) if method else source.exactly(size):
            checksum = zlib.crc32(piece, checksum)
            yield piece if wanted else b""
        if flags & _ZIP_HAS_DESCRIPTOR:
            if source.peek(4) == b"PK\x07\x08":
                source.take(4)
            expected = int.from_bytes(b"".join(source.exactly(12))[:4], "little")
            if source.peek(4) not in (_ZIP, b"PK\x01\x02"):
                b"".join(source.exactly(8))  # In Zip64, the two sizes have eight bytes each.
        if checksum != expected:
            raise BadFile("the checksum in the zip archive does not match. Unpack it first, or create it again")
    if source.peek(4) != b"PK\x01\x02":
        raise BadFile(_CUT_OFF)
    yield from (b"" for _ in source)  # The file's checksum is known only at its end.


def _unless_garbled(texts: Iterable[str]) -> Iterator[bytes]:
    """Yield text as UTF-8. Refuse a dump that PowerShell has decoded with the console's code page."""
    is_dump = False
    for text in texts:
        is_dump = is_dump or "/*!40" in text
        runs = re.findall(r"[^\0-\x7f]+", text)[:1000] if is_dump else []
        for page in ("cp437", "cp850", "cp852", "cp866", "cp1250", "cp1251", "cp1252"):
            garbled = sum(
                not {"?", "\ufffd"} & set(run.encode(page, "replace").decode(errors="replace")) for run in runs
            )
            if 2 * garbled > len(runs) or (runs and re.search(r"_binary '[^']*[^\0-\x7f]", text)):
                raise BadFile(
                    "the dump is in UTF-16 and its text is garbled, as by PowerShell's `>`. Dump it again with "
                    "--result-file=FILE. If the text is correct, save the file as UTF-8"
                )
        yield text.encode()


def _text(source: _Input) -> Iterator[bytes]:
    start = source.peek(262)
    for magic, name in _UNSUPPORTED.items():
        if start.startswith(magic):
            raise BadFile(f"the file is compressed with {name}. Unpack it, or use gzip, zstd or zip")
    if start[257:] == b"ustar" and b"\0" in start[:100]:
        raise BadFile("the file is a tar archive. Unpack it and import the SQL file")
    if start.startswith((codecs.BOM_UTF16_LE, codecs.BOM_UTF16_BE)):
        yield from _unless_garbled(codecs.iterdecode(source, "utf-16"))
    elif start[1:4:2] == b"\0\0" or start[0:4:2] == b"\0\0":
        yield from _unless_garbled(codecs.iterdecode(source, "utf-16-le" if start[0] else "utf-16-be"))
    else:
        if start.startswith(codecs.BOM_UTF8):
            source.take(len(codecs.BOM_UTF8))
        yield from source
