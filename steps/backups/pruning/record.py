"""The record that each installation's prune runs keep about a cluster. It outlives the InnoDBCluster."""

import json
from dataclasses import dataclass
from datetime import datetime

from steps.clients.s3.bucket import Bucket
from steps.clients.s3.inventory import list_objects
from steps.core.errors import Refused
from steps.core.timestamps import require_time

FOLDER = "history/.prune"
"""Bucket folder of the records. It is inside a reserved folder, and no namespace name begins with a dot."""

UNKNOWN = "unknown"
"""Stands for the owner of data that records none, in the parameter `adopt` and in keys."""


@dataclass(frozen=True)
class PruneRecord:
    """The content of ``history/.prune/NAMESPACE/CLUSTER/INSTALLATION.json``.

    Attributes:
        annotation: The last retention annotation that the cluster had, or an empty string. It is None if no run has
            seen the cluster.
        written: Time of the last run.
        adopted: Time of each adoption, by the ID of the former owner. Data that is written later is not adopted.
        shares_ca: Whether a run has seen another installation with the same CA. Older records have no such field.
    """

    annotation: str | None
    written: datetime
    adopted: dict[str, datetime]
    shares_ca: bool = False

    def dump(self) -> bytes:
        document = {**vars(self), "since": self.written}  # An installation of 0.9.0 in the same bucket requires it.
        return json.dumps(document, default=datetime.isoformat, indent=1).encode()


def record_key(namespace: str, cluster: str, owner: str) -> str:
    return f"{FOLDER}/{namespace}/{cluster}/{owner or UNKNOWN}.json"


def read_records(bucket: Bucket, namespace: str, cluster: str) -> dict[str, PruneRecord]:
    """Return a cluster's records by installation ID. Raise Refused if one is damaged."""
    records = {}
    for stored in list_objects(bucket, f"{FOLDER}/{namespace}/{cluster}/"):
        try:
            document = json.loads(bucket.get(stored.key))
            records[stored.key.rpartition("/")[2].removesuffix(".json")] = PruneRecord(
                None if document["annotation"] is None else str(document["annotation"]),
                require_time(document["written"]),
                {owner: require_time(at) for owner, at in document["adopted"].items()},
                bool(document.get("shares_ca")),
            )
        except (KeyError, TypeError, ValueError, AttributeError) as error:
            raise Refused(
                f"{bucket.url(stored.key)} is damaged, so the last retention rules of {cluster} are unknown. Check the "
                "cluster's annotation tiphys.dev/prune-backups, and then delete that object."
            ) from error
    return records
