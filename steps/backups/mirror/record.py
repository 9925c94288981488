"""The records that a mirror stores beside its copies, so that any later run continues in the same way."""

import json
from dataclasses import dataclass
from datetime import datetime

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.retry import ObjectNotFound
from steps.core.errors import Refused

FOLDER = "history/.mirror"


@dataclass(frozen=True)
class MirrorRecord:
    """The content of ``history/.mirror/NAMESPACE/CLUSTER/mirror.json``.

    Attributes:
        owners: The installations whose backups the mirror accepts.
        retention: The last value of each retention parameter that a run has set, by its name.
    """

    created: datetime
    owners: list[str]
    retention: dict[str, int]


class MirrorRecords:
    """The record of one cluster's mirror, and an empty object for each backup or history that it has pruned."""

    def __init__(self, bucket: Bucket, namespace: str, cluster: str) -> None:
        self._bucket = bucket
        self.key = f"{FOLDER}/{namespace}/{cluster}/mirror.json"
        self._pruned = f"{FOLDER}/{namespace}/{cluster}/pruned/"

    def read(self) -> MirrorRecord | None:
        try:
            document = json.loads(self._bucket.get(self.key))
            retention = {name: int(value) for name, value in document["retention"].items()}
            return MirrorRecord(datetime.fromisoformat(document["created"]), list(document["owners"]), retention)
        except ObjectNotFound:
            return None
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            raise Refused(
                f"{self._bucket.url(self.key)} is damaged, so the mirror's retention is unknown. Delete that object, "
                "and run mirror-backups with all of its retention parameters."
            ) from error

    def save(self, record: MirrorRecord) -> None:
        self._bucket.put(self.key, json.dumps(vars(record), default=datetime.isoformat, indent=1).encode())

    def pruned(self) -> set[str]:
        return {key.removeprefix(self._pruned) for key in self._bucket.keys(self._pruned)}

    def mark_pruned(self, name: str) -> None:
        self._bucket.put(self._pruned + name, b"")

    def unmark_pruned(self, name: str) -> None:
        self._bucket.delete(self._pruned + name)
