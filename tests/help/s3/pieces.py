"""Writes generated binlog events to an archive in a real bucket, using the archiver's `PieceWriter`."""

import hashlib
import os
import struct
import uuid
from datetime import UTC, datetime, timedelta
from zlib import crc32

from steps.backups.binlogs.archive.documents import History, Piece, Status
from steps.backups.binlogs.archive.layout import Archive
from steps.backups.binlogs.archive.piece_file import PieceWriter
from steps.backups.dump_format.manifest import File, Manifest
from steps.clients.mysql.binlog.events import FORMAT_DESCRIPTION, GTID, HEADER, Event, Transaction
from steps.clients.mysql.gtid import Gtid, GtidSet
from steps.core.timestamps import EPOCH

WRITE_ROWS = 30


def event(kind, body):
    data = HEADER.pack(0, kind, 1, HEADER.size + len(body) + 4, 0, 0) + body
    return data + crc32(data).to_bytes(4, "little")


class GeneratedArchive:
    """A synthetic binlog archive, in which archive file N contains only the transaction with GTID number N + 1.

    The Tiphys binlog reader can parse the events, but a real server could not apply them.
    """

    def __init__(self, bucket, keyring=None, first=0, interval=timedelta(seconds=4), cluster="", days=200):
        self.bucket, self.keyring, self.group = bucket, keyring, str(uuid.uuid4())
        self.created = datetime.now(UTC).replace(microsecond=0) - timedelta(days=days)
        self.interval = interval
        self._real_times = {}
        self.first, self.cluster, name = first, cluster or f"c{self.group[:8]}", f"{self.created:%Y%m%d-%H%M%S}-0"
        history = History(namespace="tiphys", cluster=self.cluster, id=name, group=self.group, created=self.created)
        self.archive = Archive(bucket, history)
        self.last = Piece(number=first, known=self.gtids(0, first), newest=self.created)
        self.archive.append(self.last)
        self.archive.save_history()

    @property
    def now(self):
        return self._real_times.get(self.last.number, self.last.newest)

    def gtids(self, first, last=None):
        """Return the GTID set of the archive files numbered `first` to `last`."""
        return GtidSet({self.group: ((first + 1, (first if last is None else last) + 1),)})

    def add(self, count=1, size=50, clock_error=timedelta(0), with_status=True):
        """Write the status as 0.7.0 does, which takes a future commit time for progress."""
        for _ in range(count):
            now = self.now + self.interval
            gtid, committed = Gtid(self.group, self.last.number + 2), now + clock_error
            rows = event(WRITE_ROWS, os.urandom(size))
            microseconds = ((committed - EPOCH) // timedelta.resolution).to_bytes(7, "little")
            body = struct.pack("<x16sq17x7sB", uuid.UUID(self.group).bytes, gtid.number, microseconds, 254)
            length = len(event(GTID, body)) + 8 + len(rows)
            events = [Event(event(GTID, body + length.to_bytes(8, "little"))), Event(rows)]
            writer = PieceWriter(self.archive, self.last, event(FORMAT_DESCRIPTION, b"\1"), "pod", self.keyring)
            writer.add(Transaction(gtid, committed, length, iter(events)), events)
            self.last = writer.finish()
            self._real_times[self.last.number] = now
        status = Status(written=self.now, piece=self.last.number, complete_until=self.last.newest, max_lag_seconds=10)
        if with_status:
            self.archive.save_status(status)
        return self

    def back_up(self, number, owner="", files=None, **fields):
        """Store the manifest of a backup that contains the transactions of all archive files up to `number`.

        Return the backup's name.
        """
        cluster, time = self.cluster, self._real_times.get(number) or self.archive.piece(number).newest
        name, gtids = f"{cluster}-{time:%Y%m%d-%H%M%S}", str(self.gtids(0, number))
        source = {"cluster": cluster, "namespace": "tiphys", "server": "s", "pod": "p", "server_version": "9.7.4"}
        times = dict.fromkeys(("begin", "end"), time.isoformat())
        entries = {}
        for file, content in (files or {}).items():
            self.bucket.put(f"backups/{name}/{file}", content)
            entries[file] = File(len(content), hashlib.sha256(content).hexdigest())
        manifest = Manifest(
            name=name, gtid_executed=gtids, tables={}, files=entries, owner=owner, **fields, **times, **source
        )
        self.bucket.put(f"backups/{name}/tiphys.json", manifest.dump())
        return name
