"""Accesses a member's binary log files in its container.

SQL is not sufficient. It does not report the files' times, and on a full disk SHOW BINARY LOGS waits for the lock that
a blocked write holds.
"""

import base64
from dataclasses import dataclass
from pathlib import PurePosixPath

from steps.clients.mysql.binlog.events import CHECKSUM_BYTES, HEADER, PREVIOUS_GTIDS
from steps.clients.mysql.binlog.protocol import parse_dump_request
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.model.client import Kube
from steps.cluster.state.facts.read_volumes import parse_df
from steps.core.errors import StepError

_MAGIC = b"\xfebin"
_DUMP_REQUEST_PREFIX = bytes(22)
"""The fields that precede the GTID set in a dump request. A Previous_gtids event uses the same encoding for the set."""

_LIST = """date +%s; df -Pk "$1"
if all=$(stat -c "%s %Y %n" -- $(cat "$1")); then echo "$all"; exit; fi
files=$(cat "$1")
for file in $files; do if [ -e "$file" ]; then stat -c "%s %Y %n" -- "$file"; else echo 0 0 "$file"; fi; done
"""
_HEADS = 'for file in $(cat "$1"); do echo "$file" "$(head -c 8192 "$file" | base64 -w 0)"; done'
# An encrypted file starts with the byte 0xfd, and has 512 more bytes of header.
_TRUNCATE = """size=$3; if [ $(od -An -tx1 -N1 "$2") = fd ]; then size=$((size + 512)); fi
truncate -c -s "<$size" "$2"; touch -c -m -d "@$4" "$2"
"""


@dataclass(frozen=True)
class Entry:
    """A file in the binary log index. `modified` is a Unix time. A file that was deleted by hand has size 0."""

    path: str
    size: int
    modified: int

    @property
    def name(self) -> str:
        return PurePosixPath(self.path).name


@dataclass(frozen=True)
class Listing:
    """The indexed files, oldest first, with the pod's Unix time and the state of the file system."""

    entries: list[Entry]
    now: int
    disk_bytes: int
    free_bytes: int


@dataclass(frozen=True)
class LogVolume:
    """The binary log files of one pod. `index` is the path of the index file. All methods can raise StepError."""

    kube: Kube
    pod: str
    datadir: str
    index: str

    def listing(self) -> Listing:
        now, *lines = self._run(_LIST).splitlines()
        if (usage := parse_df("\n".join(lines[:2]))) is None:
            raise StepError(f"df printed no usage in {self.pod}: {lines[:2]}")
        rows = (line.split(" ", 2) for line in lines[2:])
        entries = [Entry(path, int(size), int(modified)) for size, modified, path in rows]
        return Listing(entries, int(now), usage[0], usage[0] - usage[1])

    def headers(self) -> dict[str, tuple[GtidSet, int]]:
        """Return the previous GTIDs and the header size of each file by name. Unreadable files are omitted."""
        rows = (line.split(" ") for line in self._run(_HEADS).splitlines())
        headers = {PurePosixPath(path).name: parse_header(base64.b64decode(head)) for path, head in rows}
        return {name: header for name, header in headers.items() if header}

    def truncate(self, entry: Entry, header_bytes: int) -> None:
        """Free the space of a file without writing to the disk. The file must be purged afterwards.

        The header and the modification time remain, so the server can start, and a later run makes the same plan. One
        more byte remains, so that a reader gets an error instead of silently skipping the missing transactions.
        """
        self._run(_TRUNCATE, entry.path, str(header_bytes + 1), str(entry.modified))

    def reserve_name(self, entry: Entry) -> None:
        """Create an empty file in place of a missing one. The server would otherwise reuse its name for the next."""
        self._run('touch -- "$2"', entry.path)

    def _run(self, script: str, *arguments: str) -> str:
        command = ["sh", "-efc", f'cd "$0"; {script}', self.datadir, self.index, *arguments]
        result = self.kube.execute(self.pod, "mysql", command, timeout=30)
        if result.exit_code:
            raise StepError(f"A command in {self.pod} exited with {result.exit_code}: {result.stderr.strip()[:200]}")
        return result.stdout


def parse_header(head: bytes) -> tuple[GtidSet, int] | None:
    """Return the previous GTIDs and the header size from the start of a file. None if it is encrypted or incomplete."""
    position = len(_MAGIC)
    while head.startswith(_MAGIC) and position + HEADER.size <= len(head):
        _, kind, _, length, _, _ = HEADER.unpack_from(head, position)
        end = position + length
        if length < HEADER.size + CHECKSUM_BYTES or end > len(head):
            break
        if kind == PREVIOUS_GTIDS:
            return parse_dump_request(_DUMP_REQUEST_PREFIX + head[position + HEADER.size : end]), end
        position = end
    return None
