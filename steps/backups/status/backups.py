"""Checks how recently a cluster was backed up and how recently a backup passed verification."""

import os
from collections.abc import Iterator, Sequence
from contextlib import closing, suppress
from dataclasses import dataclass, field, replace
from datetime import UTC, datetime, timedelta
from typing import TYPE_CHECKING

from steps.backups.catalog.idle_groups import idle_groups
from steps.backups.catalog.model import Backup, Catalog
from steps.backups.status.max_age import BACKUP_DUE_HOURS
from steps.clients.mysql.version import LTS, series_of
from steps.cluster.health.finding import CRITICAL, OK, WARNING, Finding, first
from steps.cluster.model.labels import BACKUPS_LABEL, BINLOGS_LABEL
from steps.cluster.model.policy.backup_schedule import backup_limit
from steps.cluster.model.policy.mirror import declared_mirror
from steps.cluster.model.policy.production import is_production
from steps.core.advice import Advice, Risk, manual
from steps.core.errors import StepError
from steps.core.submission import submit
from steps.core.text import counted
lazy from steps.backups.catalog.earlier_clusters import release_command, unreviewed_backups
lazy from steps.backups.catalog.listing import read_catalog
lazy from steps.backups.catalog.missing_files import has_all_files
lazy from steps.clients.s3.bucket import Bucket
lazy from steps.clients.s3.retry import ObjectNotFound

if TYPE_CHECKING:
    from steps.backups.catalog.model import Catalog
    from steps.backups.catalog.verifications import Verification
    from steps.cluster.model.resource import Cluster

BACKUP_DUE = timedelta(hours=BACKUP_DUE_HOURS)
"""Default of `BackupStatus.limit`. If the newest backup is older than this, a nightly backup was missed."""

BACKUP_OVERDUE = timedelta(hours=78)
"""Backup age at which three nightly backups have been missed.

If `BackupStatus.limit` differs from its default, this threshold is scaled by the same factor.
"""

VERIFICATION_DUE = timedelta(days=15)
"""If the newest successful verification is older than this, two weekly verifications were missed."""


@dataclass(frozen=True)
class BackupStatus:
    """The state of a cluster's backups. A usable backup is one that has not failed verification.

    Attributes:
        backups: Whether scheduled backups are enabled.
        production: Whether the cluster is labelled as production.
        age: Age of the cluster.
        newest: Age of the newest usable backup, or None if there is none.
        name: Name of the newest usable backup.
        proven: Age of the newest verification with the verdict PASS, or None if there is none.
        omitted: Broken views that were left out of the newest usable backup.
        error: Reason why S3 could not be read, or empty.
        limit: Age above which the newest backup is stale.
        at: Time at which the ages were measured.
        base_problems: A sentence for each differential whose base has a problem, newest first.
        is_superseded: Whether there is a usable backup that is newer than all of those.
        incomplete: The backups after the newest usable one that lack files.
        of_earlier_clusters: The last backups of earlier clusters with this name that are neither kept nor released.
        idle_findings: The findings about groups that get no new backups.
        unproven_version: The version of the newest usable backup, if that is a physical one of a series that Tiphys
            does not know, and no such backup has passed a verification.
        verifications: The latest verification of each backup that has one.
    """

    backups: bool
    production: bool
    age: timedelta
    cluster: str = field(compare=False)
    namespace: str = field(compare=False)
    newest: timedelta | None = None
    name: str = ""
    proven: timedelta | None = None
    error: str = ""
    omitted: tuple[str, ...] = ()
    limit: timedelta = BACKUP_DUE
    at: datetime = field(default_factory=lambda: datetime.now(UTC), compare=False)
    base_problems: tuple[str, ...] = ()
    is_superseded: bool = False
    incomplete: tuple[str, ...] = ()
    of_earlier_clusters: tuple[str, ...] = ()
    idle_findings: tuple[Finding, ...] = ()
    unproven_version: str = ""
    verifications: tuple[Verification, ...] = field(default=(), compare=False)

    def catch_up(self, runbook: str, reason: str) -> list[Advice]:
        """Return the advice to make up for a scheduled run, and to find out why it is missing."""
        runs = f"tiphys runs -n {self.namespace}" if self.namespace else "tiphys runs"
        cause = manual(f"Check the scheduled runs of {runbook}:\n{runs}", "A scheduled run may have failed.")
        return [submit(runbook, reason, cluster=self.cluster), cause] if self.cluster else [cause]


def read_backups(clusters: Sequence[Cluster]) -> Catalog | str:
    """Return the backup catalog, or the reason why it is unavailable.

    S3 is read only if at least one cluster has scheduled backups, binlog archiving or a mirror.
    """
    is_enabled = any("on" in (item.labels.get(BACKUPS_LABEL), item.labels.get(BINLOGS_LABEL)) for item in clusters)
    if not (is_enabled or any(declared_mirror(item.annotations) for item in clusters)):
        return "no cluster has scheduled backups or binlog archiving enabled"
    return catalog_or_error(clusters[0].name if len(clusters) == 1 else "", clusters)


def catalog_or_error(only: str, clusters: Sequence[Cluster] = ()) -> Catalog | str:
    """Return the catalog of the configured bucket, or an error message if it cannot be read.

    Args:
        only: The name of the cluster whose backups are read, or empty for all.
        clusters: Their newest backups are checked for lost files.
    """
    if not os.environ.get("S3_BUCKET"):
        return "no bucket is configured in the Secret tiphys-s3"
    try:
        with closing(Bucket.from_environment(connections=32)) as bucket:
            catalog = read_catalog(bucket, only, leftovers=False)
            incomplete = frozenset(name for each in clusters for name in _incomplete(bucket, catalog, each))
            return replace(catalog, incomplete=incomplete)
    except StepError as error:
        return str(error)


def _incomplete(bucket: Bucket, catalog: Catalog, cluster: Cluster) -> Iterator[str]:

    for backup in catalog.latest(cluster.name, cluster.namespace, physical=True):
        if backup.verdict == "FAIL":
            continue
        with suppress(ObjectNotFound):  # It has just been pruned.
            if has_all_files(bucket, backup.name):
                return
            yield backup.name


def backup_status(cluster: Cluster, catalog: Catalog | str, limit: timedelta = BACKUP_DUE) -> BackupStatus:
    """Return the backup status of an InnoDBCluster, given the result of :func:`read_backups`."""
    labels = cluster.labels
    now = datetime.now(UTC) if isinstance(catalog, str) else catalog.at
    age = now - cluster.created_at if cluster["metadata"].get("creationTimestamp") else timedelta(0)
    backups, production = labels.get(BACKUPS_LABEL) == "on", is_production(labels)
    status = BackupStatus(
        backups,
        production,
        age,
        limit=backup_limit(cluster, now, limit),
        at=now,
        cluster=cluster.name,
        namespace=cluster.namespace,
    )
    if isinstance(catalog, str):
        return replace(status, error=catalog)

    own_backups = catalog.latest(cluster.name, cluster.namespace, physical=True)
    incomplete = tuple(backup.name for backup in own_backups if backup.name in catalog.incomplete)
    own_backups = [backup for backup in own_backups if backup.name not in incomplete]
    usable = next((backup for backup in own_backups if backup.verdict != "FAIL"), None)
    pass_times = [backup.verification.at for backup in own_backups if backup.verification and backup.verdict == "PASS"]
    ours = [backup for backup in catalog.of(cluster.name, cluster.namespace) if not backup.foreign]
    broken = [backup for backup in catalog.of(cluster.name, cluster.namespace) if backup.base_problem]
    return replace(
        status,
        incomplete=incomplete,
        of_earlier_clusters=tuple(unreviewed_backups(catalog, cluster.name, cluster.namespace)),
        idle_findings=tuple(judge_idle_backups(catalog, cluster.name, cluster.namespace)),
        base_problems=tuple(backup.describe_base_problem() for backup in broken),
        is_superseded=bool(broken and usable and usable.begin > broken[0].begin),
        newest=now - usable.data_time if usable else None,
        name=usable.name if usable else "",
        proven=now - max(pass_times) if pass_times else None,
        verifications=tuple(backup.verification for backup in ours if backup.verification),
        omitted=usable.omitted if usable else (),
        unproven_version=usable.server_version if usable and _is_unproven(usable, own_backups) else "",
    )


def _is_unproven(backup: Backup, others: Sequence[Backup]) -> bool:
    """A physical backup records the clone protocol, which a later series may change."""
    series = series_of(backup.server_version)
    proven = {series_of(each.server_version) for each in others if each.physical and each.verdict == "PASS"}
    return backup.physical and series > LTS[-1] and series not in proven


def _judge_series(status: BackupStatus) -> list[Finding]:
    if not status.unproven_version:
        return []
    seen = f"{status.name} is unproven, because physical backups of MySQL {status.unproven_version} are untested"
    advice = submit("verify-backup", f"This proves {status.name}.", cluster=status.cluster, backup=status.name)
    return [Finding("verification", WARNING, seen, "it may be impossible to restore", advice=[advice])]


def judge_backups(status: BackupStatus) -> list[Finding]:
    """Check a cluster's backups. A non-production cluster without scheduled backups has no findings."""
    if not status.backups:
        if not status.production:
            return []
        return [
            Finding(
                "backups",
                WARNING,
                "this production cluster has no scheduled backups",
                "lost data may be impossible to restore",
                f'label the cluster {BACKUPS_LABEL}: "on" (deploy-cluster with backups=on)',
            )
        ]
    if status.error:
        impact, advice = "the age of the newest backup is unknown", "check the S3 server and the Secret tiphys-s3"
        return [Finding("backups", WARNING, f"could not be checked: {status.error}", impact, advice)]
    return [
        _judge_age(status),
        *_judge_files(status),
        *_judge_bases(status),
        *_judge_omitted_views(status),
        *_judge_verification(status),
        *_judge_series(status),
        *_judge_earlier_clusters(status),
        *status.idle_findings,
    ]


def _judge_earlier_clusters(status: BackupStatus) -> list[Finding]:
    if not status.of_earlier_clusters:
        return []

    keeps = []
    releases = []
    for name in status.of_earlier_clusters:
        keep = f"If you may need its data, keep it:\ntiphys backups keep {name} -n {status.namespace}"
        keeps.append(manual(keep, f"{name} is the last good backup of an earlier cluster named {status.cluster}."))
        release = f"If you no longer need its data, release it:\n{release_command(name, status.namespace)}"
        releases.append(manual(release, f"After a release, pruning can delete {name}.", Risk.DATA_LOSS))
    seen = f"an earlier cluster with this name has left {first(status.of_earlier_clusters, 3)}"
    means = "this cluster and its backups may lack that data"
    return [Finding("earlier-cluster", WARNING, seen, means, advice=[*keeps, *releases])]


def _judge_files(status: BackupStatus) -> list[Finding]:
    if not status.incomplete:
        return []
    seen = f"files of {first(status.incomplete, 3)} are missing or truncated"
    means = f"a restore would use the older backup {status.name}" if status.name else "no backup can be restored"
    advice = submit("backup", "The newest backup has lost files.", cluster=status.cluster)
    return [Finding("backup-files", CRITICAL, seen, means, advice=[advice])]


def _judge_bases(status: BackupStatus) -> list[Finding]:
    if not status.base_problems:
        return []
    count = counted(len(status.base_problems), "differential")
    seen = f"{count} cannot be restored: {status.base_problems[0]}"
    if status.is_superseded:
        return [Finding("backup-bases", OK, f"{seen}. {status.name} is newer")]
    new_base = {"method": "physical", "differential": True, "base_age_days": 0}
    advice = submit("backup", "The newest backups have lost their base.", cluster=status.cluster, **new_base)
    return [Finding("backup-bases", WARNING, seen, "a restore would use an older backup", advice=[advice])]


def _judge_omitted_views(status: BackupStatus) -> list[Finding]:
    if not status.omitted:
        return []
    summary = f"{status.name} does not include {', '.join(status.omitted)}"
    return [
        Finding(
            "broken-views",
            WARNING,
            summary,
            "these views cannot be restored if the cluster is lost",
            "repair or drop them, then back up again",
        )
    ]


def _judge_age(status: BackupStatus) -> Finding:
    age = status.age if status.newest is None else status.newest
    summary = f"{status.name}, {format_age(age)} old" if status.newest is not None else "no finished backup"
    if age <= status.limit:
        return Finding("backups", OK, summary if status.newest is not None else "none yet: the cluster is new")
    return Finding(
        "backups",
        CRITICAL if age > status.limit * (BACKUP_OVERDUE / BACKUP_DUE) else WARNING,
        f"no finished backup in the last {format_age(status.limit)}: {summary}",
        f"data written in the last {format_age(age)} can be lost",
        advice=status.catch_up("backup", f"The last {format_age(age)} of writes are in no backup."),
    )


def _judge_verification(status: BackupStatus) -> list[Finding]:
    if status.newest is None or (status.proven is None and status.age <= VERIFICATION_DUE):
        return []
    if status.proven is not None and status.proven <= VERIFICATION_DUE:
        return [Finding("verification", OK, f"a backup passed verification {format_age(status.proven)} ago")]
    last_pass = "never" if status.proven is None else f"{format_age(status.proven)} ago"
    return [
        Finding(
            "verification",
            WARNING,
            f"last PASS: {last_pass}",
            "there is no recent evidence that the backups can be restored",
            advice=status.catch_up("verify-backup", "No backup has passed a verification recently."),
        )
    ]


def format_age(time: timedelta) -> str:
    hours = time.total_seconds() / 3600
    if hours < 2:
        return f"{hours * 60:.0f} min"
    return f"{hours:.0f} h" if hours < 72 else f"{hours / 24:.0f} days"


def judge_idle_backups(catalog: Catalog, cluster: str, namespace: str) -> list[Finding]:
    ours = [each for each in catalog.of(cluster, namespace) if not each.foreign]
    groups = idle_groups(ours, catalog.at)
    if not groups:
        return []
    seen = f"a method or selection gets no new backups, so pruning keeps {first([str(each) for each in groups], 3)}"
    advice = [each.advice() for each in groups]
    return [Finding("idle-backups", WARNING, seen, "the bucket can grow without limit", advice=advice)]
