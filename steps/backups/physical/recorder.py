"""Acts as the recipient of a clone, and writes the received stream to S3 objects.

Each connection has a thread that receives, compresses, encrypts and uploads its own chunks. Nothing is queued, so the
donor waits for every upload. The caller can use `Recorder.stalled_seconds` to abort the backup if an upload stalls.
"""

import ssl
import struct
import threading
from collections.abc import Callable, Iterator
from contextlib import AbstractContextManager, ExitStack, contextmanager, suppress
from itertools import count
from typing import Protocol

from steps.backups.physical import protocol
from steps.backups.physical.frames import (
    BlockEncoder,
    data_object_name,
    encode_frame,
    new_compressor,
    object_name,
    with_header,
)
from steps.backups.physical.protocol import (
    Block,
    CloneError,
    DataFile,
    Kind,
    Link,
    Locator,
    Request,
    Response,
    Stage,
    State,
)
from steps.backups.physical.stored import (
    DDL,
    DROPPED,
    FILES,
    PARAMETERS,
    DataObject,
    Recording,
)
from steps.clients.mysql.connection import Connection
from steps.clients.s3.upload import Upload
from steps.core import polling
from steps.core.errors import Refused, StepError

FRAME_BYTES = 1 << 20
OBJECT_BYTES = 64 << 20
"""Target uncompressed size of an S3 object. An object is closed at the first chunk boundary at or after this size."""
MAX_OBJECTS = 2048
"""Approximate maximum number of S3 objects per stage, which keeps the manifest small.

A stage that would need more objects uses larger ones instead.
"""
READ_SECONDS = 600.0
_FILE_LIST_SECONDS = 5.0
_NO_TABLESPACE = 0xFFFFFFFF

_OPENING = struct.pack("<II", protocol.VERSION, 300 | 1 << 31)
"""The first two fields of an INIT or ATTACH request: the protocol version and the DDL timeout.

The timeout's highest bit is set so that the donor does not block DDL.
"""


class Store(Protocol):
    """The storage to which the S3 objects of a physical backup are uploaded."""

    def upload(self, name: str) -> Upload: ...

    def finish(self, upload: Upload, data_bytes: int) -> None: ...


class Recorder:
    """Records one clone operation.

    Args:
        dial: Opens a new session on the donor.
        connections: Maximum number of connections that receive data.
        advance: Called with the stage and size of each frame. It may sleep to limit the rate.
        new_encoder: For a base or a differential, returns the encoder of the FILE_COPY object with a given number.

    Attributes:
        stages: The descriptors of the stages that have started.
        failure: The first error of any thread, or the one that was passed to `abort`.
    """

    def __init__(
        self,
        dial: Callable[[], AbstractContextManager[Connection]],
        store: Store,
        connections: int,
        advance: Callable[[int, int], None],
        new_encoder: Callable[[int], BlockEncoder] | None,
    ) -> None:
        self._dial, self._store, self._connections, self._advance = dial, store, connections, advance
        self._new_encoder = new_encoder
        self._spaces: dict[int, int] = {}
        self._file_listed = threading.Condition()
        self.stages: dict[int, State] = {}
        self.failure: BaseException | None = None
        self._locator = b""
        self._links: list[Link] = []
        self._helpers: list[threading.Thread] = []
        self._objects: list[DataObject] = []
        self._lists: dict[str, _Object] = {}
        self._redo_files: set[bytes] = set()
        self._busy_since: dict[int, float] = {}
        self._numbers = count(1)
        self._lock = threading.Lock()

    def run(self, connection: Connection) -> Recording:
        """Record a clone through `connection`, which becomes the clone's main session on the donor.

        Raises:
            UnknownFormat: The donor's protocol is not supported.
            CloneError: The donor refused or ended the operation.
            OSError: A connection was lost.
            StepError: An upload failed.
        """
        try:
            link = self._switch(connection)
            *parameters, located = link.call(Request.INIT, _OPENING + Locator().encode())
            self._locator = located[5:]
            version = _check_opening(located, parameters)
            for payload in parameters:
                self._list(PARAMETERS, payload)
            self._receive(link, is_main=True)
        except BaseException as error:
            self.abort(error)
        for helper in self._helpers:
            helper.join()
        with ExitStack() as cleanup:
            for item in self._lists.values():
                cleanup.callback(item.discard)
            if self.failure:
                raise self.failure
            for item in self._lists.values():
                item.finish()

        def pairs(code: int) -> dict[str, str]:
            return dict(protocol.name_and_value(payload) for payload in parameters if payload[0] == code)

        objects = tuple(sorted(self._objects, key=lambda item: (item.stage, item.first_chunk)))
        return Recording(version, pairs(Response.SETTING), pairs(Response.PLUGIN), self.stages, objects)

    def abort(self, error: BaseException) -> None:
        """Abort the recording by closing all connections to the donor.

        `run` waits for the current uploads to end, and then raises the first error that occurred.
        """
        self.failure = self.failure or error
        for link in list(self._links):
            link.interrupt()

    def stalled_seconds(self) -> float:
        """Return the duration of the longest S3 write that is still in progress, or 0 if there is none."""
        now = polling.now()
        return now - min(self._busy_since.copy().values(), default=now)

    @contextmanager
    def _storing(self) -> Iterator[None]:
        self._busy_since[threading.get_ident()] = polling.now()
        try:
            yield
        finally:
            del self._busy_since[threading.get_ident()]

    def _switch(self, connection: Connection) -> Link:
        sock = connection.send_command(protocol.COM_CLONE, b"")
        if not isinstance(sock, ssl.SSLSocket):
            raise Refused("The server does not offer TLS, which a physical backup requires. Use method=tiphys.")
        sock.settimeout(READ_SECONDS)
        self._links.append(link := Link(sock))
        if self.failure:
            link.interrupt()
        link.receive()
        return link

    def _help(self) -> None:
        with ExitStack() as stack:
            try:
                link = self._switch(stack.enter_context(self._dial()))
                link.call(Request.ATTACH, _OPENING + self._locator)
            except CloneError, StepError, OSError:
                # Continue without this connection, which has no data assigned to it yet.
                # The ATTACH request fails if the clone has ended or the donor accepts no more connections.
                return
            try:
                self._receive(link, is_main=False)
            except BaseException as error:
                self.abort(error)

    def _receive(self, link: Link, *, is_main: bool) -> None:
        stage: int = Stage.INIT
        current: _Object | None = None
        link.send(bytes([Request.EXECUTE]))
        try:
            while (payload := link.receive())[0] != Response.COMPLETE:
                kind = protocol.descriptor_kind(payload)
                if kind == Kind.DATA:
                    current = self._receive_block(link, payload, current)
                elif kind == Kind.FILE:
                    self._receive_file(payload, stage, is_main)
                elif kind == Kind.STATE and not (state := State.parse(payload)).flags & protocol.ACKNOWLEDGE:
                    if not Stage.INIT <= state.stage <= Stage.DONE:
                        raise protocol.UnknownFormat(f"stage {state.stage}")
                    stage = state.stage
                    if is_main:
                        self._change_stage(state)
                    self._finish(current)
                    current = None
            self._finish(current)
        except BaseException as error:
            # Abort the clone before discarding the S3 upload, so that a slow S3 request does not hold up the donor.
            self.abort(error)
            if current:
                current.discard()
            raise
        if is_main and stage != Stage.DONE:
            raise protocol.UnknownFormat(f"a clone that ends in stage {stage}")
        link.call(Request.EXIT)

    def _receive_block(self, link: Link, descriptor: bytes, current: _Object | None) -> _Object:
        block = Block.parse(descriptor)
        if current and (block.chunk != current.chunk or current.is_frame_full):
            self._flush(current)
            limit = max(OBJECT_BYTES, self.stages.get(block.stage, State(0)).estimate // MAX_OBJECTS)
            if block.chunk != current.chunk and current.size >= limit:
                self._finish(current)
                current = None
        if current is None:
            current = self._new_object(block)
        current.chunk = block.chunk
        if current.encoder:
            current.space = self._space_of(block.file)
        current.add(descriptor)
        link.fill(header := current.reserve(5))
        length, code = int.from_bytes(header[:3], "little"), header[4]
        if code in (Response.ERROR, 0xFF):
            link.fill(rest := memoryview(bytearray(length - 1)))
            protocol.checked(bytes([code]) + rest)
        if (code, length) != (Response.DATA, block.length + 1):
            raise protocol.UnknownFormat(f"a packet of type {code} and {length} bytes for a block of {block.length}")
        link.fill(current.reserve(block.length))
        return current

    def _new_object(self, block: Block) -> _Object:
        number = next(self._numbers)
        item = _Object(self._store, data_object_name(block.stage, number), block.stage, block.chunk)
        if self._new_encoder and block.stage == Stage.FILE_COPY:
            item.encoder = self._new_encoder(number)
        return item

    def _space_of(self, file: int) -> int:
        """Return a file's tablespace ID. A helper can get a block before the main connection has read the file list."""
        with self._file_listed:
            self._file_listed.wait_for(lambda: file in self._spaces, _FILE_LIST_SECONDS)
            return self._spaces.setdefault(file, _NO_TABLESPACE)

    def _receive_file(self, payload: bytes, stage: int, is_main: bool) -> None:
        file = DataFile.parse(payload)
        if file.stage == Stage.FILE_COPY:
            with self._file_listed:
                self._spaces[file.number] = file.space
                self._file_listed.notify_all()
        if is_main and file.stage == stage + 1:
            self._list(object_name(file.stage, DDL), payload)
        elif file.flags & protocol.DELETED:
            self._list(object_name(file.stage, DROPPED), payload)
        elif is_main and payload not in self._redo_files:
            # Remember redo file descriptors, so that they are stored only once when the donor repeats them.
            if file.stage == Stage.REDO_COPY:
                self._redo_files.add(payload)
            self._list(object_name(file.stage, FILES), payload)

    def _list(self, name: str, payload: bytes) -> None:
        with self._storing(), self._lock:
            if name not in self._lists:
                self._lists[name] = _Object(self._store, name)
            self._lists[name].add(payload)
            if self._lists[name].is_frame_full:
                self._lists[name].flush()

    def _change_stage(self, state: State) -> None:
        if state.flags & protocol.START:
            self.stages[state.stage] = state
            if state.stage == Stage.FILE_COPY:
                self._helpers = [threading.Thread(target=self._help, daemon=True) for _ in range(1, self._connections)]
                for helper in self._helpers:
                    helper.start()
            return
        # Open a new session for each acknowledgement, because an idle session could time out during a long stage.
        with self._dial() as connection:
            link, body = self._switch(connection), state._replace(flags=protocol.ACKNOWLEDGE).encode()[3:]
            link.call(Request.ACK, bytes(4) + self._locator + struct.pack("<I", len(body)) + body)
            with suppress(OSError):
                link.call(Request.EXIT)

    def _flush(self, item: _Object) -> None:
        with self._storing():
            size = item.flush()
        self._advance(item.stage, size)

    def _finish(self, item: _Object | None) -> None:
        if item:
            self._flush(item)
            with self._storing():
                item.finish()
            self._objects.append(DataObject(item.name, item.stage, *item.chunks))


def _check_opening(located: bytes, parameters: list[bytes]) -> int:
    """Return the protocol version in the response to INIT. Raise UnknownFormat if the response has unknown parts."""
    version = int.from_bytes(located[1:5], "little")
    if located[0] != Response.LOCATORS or version > protocol.VERSION:
        raise protocol.UnknownFormat(f"protocol version {version:#x}")
    Locator.parse(located[5:])
    if len(located) != 10 + int.from_bytes(located[6:10], "little"):
        raise protocol.UnknownFormat("the data of a second storage engine")
    for payload in parameters:
        if not Response.SETTING <= payload[0] <= Response.SETTING_V3:
            raise protocol.UnknownFormat(f"a parameter of type {payload[0]}")
    return version


class _Object:
    """An S3 object that is being written.

    Attributes:
        chunk: Number of the clone chunk that the current frame belongs to.
        chunks: The lowest and highest chunk number written so far.
        encoder: If set, each block is a frame of its own, which this encodes.
        space: The tablespace of the current frame's block, if there is an encoder.
    """

    def __init__(self, store: Store, name: str, stage: int = 0, chunk: int = 0) -> None:
        self.name, self.stage, self.chunk, self.chunks = name, stage, chunk, (chunk, chunk)
        self.size = self._used = 0
        self._store, self._upload = store, store.upload(name)
        self._frame = memoryview(b"")
        self._compressor = new_compressor()
        self.encoder: BlockEncoder | None = None
        self.space = _NO_TABLESPACE
        self._is_finished = False

    @property
    def is_frame_full(self) -> bool:
        return self._used >= (1 if self.encoder else FRAME_BYTES)

    def reserve(self, size: int) -> memoryview:
        """Extend the current frame by `size` bytes, and return a view of those bytes for the caller to fill."""
        start, self._used = self._used, self._used + size
        if self._used > len(self._frame):
            previous, self._frame = self._frame, memoryview(bytearray(2 * self._used))
            self._frame[:start] = previous[:start]
        return self._frame[start : self._used]

    def add(self, payload: bytes) -> None:
        self.reserve(4 + len(payload))[:] = protocol.packet(payload)

    def flush(self) -> int:
        """End the frame, and return its uncompressed size."""
        size, self._used = self._used, 0
        if size:
            self._upload.write(self._encode(self._frame[:size]))
            self.chunks = (min(self.chunks[0], self.chunk), max(self.chunks[1], self.chunk))
            self.size += size
        return size

    def _encode(self, packets: memoryview) -> bytes:
        if self.encoder:
            return with_header(self.chunk, self.encoder.encode(self.space, packets))
        return encode_frame(self._compressor, self.chunk, packets)

    def finish(self) -> None:
        self.flush()
        if self.encoder:
            self.encoder.close(is_complete=True)
        self._store.finish(self._upload, self.size)
        self._is_finished = True

    def discard(self) -> None:
        if self.encoder:
            self.encoder.close(is_complete=False)
        if not self._is_finished:
            self._upload.abort()
