"""How well a cluster is protected: the age of its newest backup, and of the last verification."""

from __future__ import annotations

import os
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from steps.errors import StepError
from steps.health.finding import CRITICAL, OK, WARNING, Finding
from steps.mysql.innodbcluster import BACKUPS_LABEL, BINLOGS_LABEL, ENVIRONMENT_LABEL

if TYPE_CHECKING:
    from steps.dumps.catalog import Catalog
    from steps.kube.client import Object

BACKUP_DUE = timedelta(hours=30)
"""A nightly backup that is older was missed once."""

BACKUP_OVERDUE = timedelta(hours=78)
"""… and one that is older than this three times."""

VERIFICATION_DUE = timedelta(days=15)
"""A weekly verification that is older was missed twice."""


@dataclass(frozen=True)
class BackupStatus:
    """The state of a cluster's backups.

    Attributes:
        backups: whether it has opted in to scheduled ones.
        production: whether it is labelled so.
        age: of the cluster itself.
        newest: age of its newest good backup, None where there is none.
        name: of that backup.
        proven: age of its newest verification with PASS, None where there is none.
        omitted: broken views that the newest good backup does not have.
        error: why S3 could not be read; empty where it could.
    """

    backups: bool
    production: bool
    age: timedelta
    newest: timedelta | None = None
    name: str = ""
    proven: timedelta | None = None
    error: str = ""
    omitted: tuple[str, ...] = ()


def read_backups(clusters: Sequence[Object]) -> Catalog | str:
    """Return the bucket's catalog, or why it cannot be read; it is not read where no cluster has opted in."""
    labels = [one["metadata"].get("labels") or {} for one in clusters]
    if not any("on" in (one.get(BACKUPS_LABEL), one.get(BINLOGS_LABEL)) for one in labels):
        return "no cluster has opted in"
    return catalog_or_error()


def catalog_or_error() -> Catalog | str:
    """Return the catalog of the environment's bucket, or why it cannot be read."""
    from steps.dumps.catalog import read_catalog
    from steps.s3.bucket import Bucket

    if not os.environ.get("S3_BUCKET"):
        return "no bucket is set (Secret tiphys-s3)"
    try:
        bucket = Bucket.from_environment(connections=32)
        try:
            return read_catalog(bucket, leftovers=False)
        finally:
            bucket.close()
    except StepError as error:
        return str(error)


def backup_status(cluster: Object, catalog: Catalog | str) -> BackupStatus:
    """Return how well a cluster is protected.

    Args:
        cluster: the InnoDBCluster.
        catalog: from :func:`read_backups`.
    """
    meta = cluster["metadata"]
    labels = meta.get("labels") or {}
    now = datetime.now(UTC) if isinstance(catalog, str) else catalog.at
    created = str(meta.get("creationTimestamp") or "")
    age = now - datetime.fromisoformat(created) if created else timedelta(0)
    backups, production = labels.get(BACKUPS_LABEL) == "on", labels.get(ENVIRONMENT_LABEL) == "production"
    if isinstance(catalog, str):
        return BackupStatus(backups, production, age, error=catalog)
    own_backups = catalog.latest(str(meta["name"]), str(meta["namespace"]))
    good = next((one for one in own_backups if one.verdict != "FAIL"), None)
    proofs = [one.verification.at for one in own_backups if one.verification and one.verdict == "PASS"]
    return BackupStatus(
        backups,
        production,
        age,
        newest=now - good.begin if good else None,
        name=good.name if good else "",
        proven=now - max(proofs) if proofs else None,
        omitted=good.omitted if good else (),
    )


def judge_backups(status: BackupStatus) -> list[Finding]:
    """Return the findings about backups; none for a test cluster without scheduled ones."""
    if not status.backups:
        if not status.production:
            return []
        return [
            Finding(
                "backups",
                WARNING,
                "production, and no scheduled backups",
                "what is lost here is lost",
                f'label it {BACKUPS_LABEL}: "on" (deploy-cluster with backups=on)',
            )
        ]
    if status.error:
        return [Finding("backups", WARNING, f"cannot be looked at: {status.error}", "nobody knows their age", "see S3")]
    return [_age(status), *_omitted(status), *_proof(status)]


def _omitted(status: BackupStatus) -> list[Finding]:
    if not status.omitted:
        return []
    summary = f"{status.name} is without {', '.join(status.omitted)}"
    return [
        Finding(
            "broken-views",
            WARNING,
            summary,
            "these views are lost with the cluster",
            "repair or drop them, then back up again",
        )
    ]


def _age(status: BackupStatus) -> Finding:
    age = status.age if status.newest is None else status.newest
    summary = f"{status.name}, {_text(age)} old" if status.newest is not None else "no finished backup"
    if age <= BACKUP_DUE:
        return Finding("backups", OK, summary if status.newest is not None else "none yet: the cluster is new")
    return Finding(
        "backups",
        CRITICAL if age > BACKUP_OVERDUE else WARNING,
        f"no finished backup younger than {_text(BACKUP_DUE)}: {summary}",
        f"what was written in the last {_text(age)} can be lost",
        "tiphys submit backup; see why the nightly one failed: tiphys runs",
    )


def _proof(status: BackupStatus) -> list[Finding]:
    if status.newest is None or (status.proven is None and status.age <= VERIFICATION_DUE):
        return []
    if status.proven is not None and status.proven <= VERIFICATION_DUE:
        return [Finding("verification", OK, f"a backup was proven {_text(status.proven)} ago")]
    last_pass = "never" if status.proven is None else f"{_text(status.proven)} ago"
    return [
        Finding(
            "verification",
            WARNING,
            f"last PASS: {last_pass}",
            "nobody knows that the backups restore",
            "tiphys submit verify-backup; see why the weekly one failed: tiphys runs",
        )
    ]


def _text(time: timedelta) -> str:
    hours = time.total_seconds() / 3600
    return f"{hours:.0f} h" if hours < 72 else f"{hours / 24:.0f} days"
