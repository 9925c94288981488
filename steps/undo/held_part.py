"""Holds back the events of a prepared XA transaction until it is known whether they take effect."""

import marshal
from collections import deque
from collections.abc import Iterable, Iterator
from functools import partial
from tempfile import SpooledTemporaryFile

from steps.clients.mysql.binlog.events import Event
from steps.clients.mysql.gtid import Gtid

_MEMORY_BYTES = 256 << 10


class HeldPart:
    """A copy of a transaction's events. A large one is in a temporary file, so it must be closed."""

    def __init__(self, gtid: Gtid, events: Iterable[Event], checksum_bytes: int) -> None:
        self.gtid = gtid
        self.checksum_bytes = checksum_bytes
        self._file = SpooledTemporaryFile(_MEMORY_BYTES)  # noqa: SIM115
        self._count = 0
        for event in events:
            self._count += 1
            marshal.dump((event.data, bool(event.rest)), self._file)
            for chunk in event.rest:
                marshal.dump(chunk, self._file)
            marshal.dump(None, self._file)

    def events(self) -> Iterator[Event]:
        self._file.seek(0)
        load = partial(marshal.load, self._file)
        for _ in range(self._count):
            data, is_streamed = load()
            rest = iter(load, None)
            yield Event(data, rest) if is_streamed else Event(data)
            deque(rest, maxlen=0)

    def close(self) -> None:
        self._file.close()
