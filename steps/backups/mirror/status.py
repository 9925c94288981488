"""The state that a mirror reports. It is in the installation's own bucket, so a check needs no other keys."""

import json
from contextlib import suppress
from dataclasses import asdict, dataclass, field, fields
from datetime import datetime

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.core.timestamps import parse_time, require_time

FOLDER = "history/.mirror-status"


@dataclass(frozen=True, kw_only=True)
class MirrorStatus:
    """The content of ``history/.mirror-status/NAMESPACE/CLUSTER/NAME.json``.

    Attributes:
        name: The direction and the Secret, such as ``to-offsite``.
        until: The latest time to which the mirror can recover, or None if it has no backup.
        max_lag_seconds: The age of `until` above which the mirror is behind.
        error: Why the last pass did not finish, or an empty string.
        changed: Keys of source objects that differ from their copies.
        rejected: Why damaged or inconsistent parts of the source were not copied.
        gaps: The periods after the oldest backup that cannot be recovered.
        audited: The last key that was compared with its copy, by folder.
        checked: When the mirror last looked for lost copies.
        losses: For each loss that cannot be repaired, a key and the name of the newest backup when it was found.
        lost: The keys of those losses after which no newer backup has arrived.
        held: The backups that the mirror must have, unless it has pruned them.
        first_pieces: The first piece that the mirror must have, by history.
        last_pieces: The last such piece, by history.
        retention: The retention parameters, in case the mirror loses its record.
        audit_started: The Unix time at which the first page was compared, for each folder in `audited`.
        verified: The Unix time before which all changes in the source have been compared, by folder.
    """

    name: str
    written: datetime
    until: datetime | None = None
    max_lag_seconds: float = 0
    backups: int = 0
    error: str = ""
    changed: list[str] = field(default_factory=list)
    rejected: list[str] = field(default_factory=list)
    gaps: list[str] = field(default_factory=list)
    audited: dict[str, str] = field(default_factory=dict)
    checked: datetime | None = None
    losses: dict[str, str] = field(default_factory=dict)
    lost: list[str] = field(default_factory=list)
    held: list[str] = field(default_factory=list)
    first_pieces: dict[str, int] = field(default_factory=dict)
    last_pieces: dict[str, int] = field(default_factory=dict)
    retention: dict[str, int] = field(default_factory=dict)
    audit_started: dict[str, float] = field(default_factory=dict)
    verified: dict[str, float] = field(default_factory=dict)

    @property
    def title(self) -> str:
        return f"the mirror {self.name.replace('-', ' ', 1)}"

    @property
    def is_pulled(self) -> bool:
        return self.name.startswith("from-")

    def describe(self) -> str:
        if self.until is None:
            return f"{self.title} has no usable backup" if self.held else f"{self.title} has no backup yet"
        return f"{self.title} can recover up to {self.until:%Y-%m-%dT%H:%M:%SZ}"


def mirror_name(to_bucket: str | None, from_bucket: str | None) -> str:
    return f"to-{to_bucket}" if to_bucket else f"from-{from_bucket}"


def status_key(namespace: str, cluster: str, name: str) -> str:
    return f"{FOLDER}/{namespace}/{cluster}/{name}.json"


def save_status(own: Bucket, namespace: str, cluster: str, status: MirrorStatus) -> None:
    content = json.dumps(asdict(status), default=datetime.isoformat, indent=1).encode()
    own.put(status_key(namespace, cluster, status.name), content)


def read_statuses(own: Bucket, namespace: str, cluster: str) -> dict[str, MirrorStatus]:
    """Return the states of a cluster's mirrors by name. A damaged one counts as missing until it is rewritten."""
    statuses = {}
    for key in own.own.keys(f"{FOLDER}/{namespace}/{cluster}/"):
        with suppress(ObjectNotFound, KeyError, TypeError, ValueError):
            document = json.loads(own.get(key))
            times = {"written": require_time(document["written"]), "until": parse_time(document["until"])}
            times["checked"] = parse_time(document.get("checked"))
            known = {each.name: document[each.name] for each in fields(MirrorStatus) if each.name in document}
            known.update(times)
            statuses[document["name"]] = MirrorStatus(**known)
    return statuses


def mirrored_clusters(own: Bucket, namespace: str) -> list[str]:
    return own.own.folders(f"{FOLDER}/{namespace}/")
