"""The records with which one site hands the writes to another. Each site writes only its own, and never changes one."""

import hashlib
import re
import secrets
from collections.abc import Iterator, Sequence
from dataclasses import asdict, dataclass, field
from datetime import UTC, datetime
from enum import StrEnum

from steps.backups.binlogs.archive.documents import Document, History, decode, encode
from steps.clients.mysql.gtid import GtidSet
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.conditional import probe_key

FOLDER = "history/.switches"
MAX_BYTES = 1 << 20


class Kind(StrEnum):
    DEMOTION = "demotion"
    REVOCATION = "revocation"
    PROMOTION = "promotion"


_NAME = re.compile(rf"\d{{8}}-\d{{12}}\.[0-9a-f-]+\.({'|'.join(Kind)})\.json")


@dataclass(frozen=True, kw_only=True)
class Record:
    """One record. A revocation repeats its demotion, with another kind.

    Attributes:
        standby_id: The standby that may be promoted, or has been.
        history: The writer's own binlog history.
        gtids: All transactions whose effects the writer had at `time`.
        time: Unix time at which the writer was fenced, or was about to open.
        events: Schema and name of the events that were enabled before a demotion.
        source: For a promotion, the history that the standby followed.
        has_diverged: Whether the promoted standby had local writes, which rule out the way back.
    """

    kind: str
    standby_id: str
    history: str
    gtids: str
    time: float
    events: Sequence[Sequence[str]] = field(default_factory=list)
    source: str = ""
    has_diverged: bool = False

    @property
    def key(self) -> str:
        name = f"{datetime.fromtimestamp(self.time, UTC):%Y%m%d-%H%M%S%f}.{self.standby_id}.{self.kind}.json"
        return f"{FOLDER}/{self.history.rpartition('/')[0]}/{name}"

    @classmethod
    def parse(cls, document: Document) -> Record:
        GtidSet.parse(document["gtids"])
        return cls(**{name: value for name, value in document.items() if name != "format"})

    def store(self, own: Bucket) -> None:
        own.put(self.key, encode(asdict(self)))


def require_writable(own: Bucket) -> None:
    """Raise StepError if a record could not be stored. A switch calls this before the writes stop."""
    with probe_key(own, f"{FOLDER}/") as key:
        own.put(key, b"")


def record_keys(bucket: Bucket, cluster: str = "") -> list[str]:
    """Return the keys for ``NAMESPACE/CLUSTER`` or all clusters, newest first. A revocation precedes its demotion."""
    keys = bucket.keys(f"{FOLDER}/{cluster}/" if cluster else f"{FOLDER}/")
    return sorted(
        (key for key in keys if keys[key] <= MAX_BYTES and _NAME.fullmatch(key.split("/", 4)[-1])), reverse=True
    )


def read_records(bucket: Bucket, cluster: str = "", standby_id: str = "") -> list[Record]:
    """Return the promotions, and the demotions that are not revoked, newest first."""
    return list(_valid_records(bucket, cluster, standby_id))


def _valid_records(bucket: Bucket, cluster: str, standby_id: str = "") -> Iterator[Record]:
    keys = [key for key in record_keys(bucket, cluster) if standby_id in key]
    revoked = tuple(
        key.removesuffix(f"{Kind.REVOCATION}.json") for key in keys if key.endswith(f".{Kind.REVOCATION}.json")
    )
    return (decode(key, bucket.get(key), Record.parse) for key in keys if not key.startswith(revoked))


def standing_demotion(bucket: Bucket, history: History) -> Record | None:
    """Return the demotion of a history's cluster, unless it is revoked or that cluster was promoted since."""
    newest = next(_valid_records(bucket, f"{history.namespace}/{history.cluster}"), None)
    if newest is None or newest.kind != Kind.DEMOTION:
        return None
    is_of_earlier_cluster = newest.history != original(history.name) and newest.time < history.created.timestamp()
    return None if is_of_earlier_cluster else newest


def promoted_cluster(bucket: Bucket, standby_id: str) -> str:
    """Return ``NAMESPACE/CLUSTER`` of a promoted standby. It is empty if that standby writes to another bucket."""
    promotions = (each for each in _valid_records(bucket, "", standby_id) if each.kind == Kind.PROMOTION)
    return next((each.history.rpartition("/")[0] for each in promotions), "")


def original(history: str) -> str:
    """Return a history's name without the suffix that a mirror gives to a continuation."""
    return re.sub(r"\.\d+$", "", history)


def new_standby_id(history: str) -> str:
    """Return a random ID with check digits, by which the source recognizes a typing error or another's standby."""
    return _with_check_digits(secrets.token_hex(5), history)


def follows(standby_id: str, history: str) -> bool:
    return standby_id == _with_check_digits(standby_id.partition("-")[0], history)


def _with_check_digits(number: str, history: str) -> str:
    return f"{number}-{hashlib.sha256(f'{number} {original(history)}'.encode()).hexdigest()[:6]}"
