"""The `prune-backups` step, which deletes expired backups of a cluster and the remains of interrupted ones.

Backups and restores can run during a prune, because they hold leases on the backups that they use. A mutex in the
workflow template keeps two prune runs for the same cluster from overlapping.
"""

import json
import re
from collections.abc import Collection, Iterable, Mapping, Sequence
from contextlib import closing
from dataclasses import asdict, dataclass
from datetime import datetime, timedelta
from pathlib import Path
from typing import Any

import click

from steps.backups.binlogs.archive.documents import FOLDER as BINLOGS
from steps.backups.catalog.idle_groups import idle_groups
from steps.backups.catalog.leases import REMOVING, active_leases
from steps.backups.catalog.listing import read_catalog, whole_catalog
from steps.backups.catalog.model import Catalog
from steps.backups.catalog.origin import OPERATOR_REQUESTS, cluster_of
from steps.backups.catalog.retention import RetentionRules, RuleSource, decide
from steps.backups.catalog.verifications import VERIFICATIONS
from steps.backups.pruning.binlogs import PrunedHistory, prune_binlogs
from steps.backups.pruning.candidates import candidates_of
from steps.backups.pruning.ownership import Ownership
from steps.backups.pruning.record import UNKNOWN, record_key
from steps.backups.pruning.removal import PrunePlan, apply, finish_removals
from steps.clients.kube.installation import ID_PATTERN, require_whole_id
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.folders import FOLDER
from steps.clients.s3.inventory import list_objects, list_uploads
from steps.cluster.model.resource import Cluster
from steps.core.advice import offer_only
from steps.core.caveats import add_caveat
from steps.core.declare import TargetOptions, artifact, option_field, parameter, step
from steps.core.errors import BadParameters
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.parameters import Text
from steps.core.text import join_names
lazy from steps.cluster.model import client

ANNOTATION = "tiphys.dev/prune-backups"
"""InnoDBCluster annotation that holds the cluster's retention rules, such as ``keep-daily=14 keep-monthly=12``."""

LEFTOVER_AFTER = timedelta(days=1)
"""An unfinished backup that has not grown for this long is considered abandoned."""

RECORDS_KEPT = timedelta(days=90)
"""Retention period for the verification records of deleted backups. The records are kept as evidence."""

REPORT = "report.json"
_COUNT = click.IntRange(0, 10_000)
_OWNERS = Text("installation IDs or the word unknown, separated by commas", "A-Za-z0-9, ", 200, example=UNKNOWN)


@dataclass(frozen=True)
class PruneBackupsOutputs:
    removed: int = parameter("Number of backups that were removed, or would be in a dry run.", is_global=True)
    kept: int = parameter("Number of backups that were kept.", is_global=True)
    leftovers: int = parameter(
        "Number of unfinished backups and abandoned uploads that were removed, or would be in a dry run.",
        is_global=True,
    )
    bytes: int = parameter("Bytes that were freed, or would be in a dry run, including binlogs.", is_global=True)
    plan: str = parameter("One-line summary of the result.", is_global=True)
    report: Path | None = artifact("Every decision with its reason, as JSON.", REPORT)
    summary: str = parameter("The same as plan.", is_global=True, default="")


def _rule(meaning: str, value: int) -> Any:
    """Declare the option for a retention rule, whose default is `value`."""
    source = f"the value comes from the cluster's annotation, or is {value} if the annotation does not set it"
    return option_field(type=_COUNT, default=None, help=f"{meaning} If empty, {source}.")


@dataclass(frozen=True, kw_only=True)
class PruneBackupsOptions(TargetOptions):
    keep_last: int | None = _rule("Keep this many of the newest backups.", 3)
    keep_daily: int | None = _rule("Keep the newest backup of each day, for this many days.", 7)
    keep_weekly: int | None = _rule("Keep the newest backup of each week, for this many weeks.", 4)
    keep_monthly: int | None = _rule("Keep the newest backup of each month, for this many months.", 6)
    max_age_days: int | None = _rule(
        "Remove backups older than this many days, even if a keep rule selects them. 0 means no limit.", 0
    )
    max_count: int | None = _rule(
        "Keep at most this many backups, even if the keep rules select more. 0 means no limit.", 0
    )
    dry_run: bool = option_field(
        type=click.BOOL,
        default=True,
        help="Only show what would be removed, and which rule keeps each remaining backup.",
    )
    adopt: str | None = option_field(
        type=_OWNERS,
        default=None,
        help="Installations whose existing backups and binlogs of this cluster become ours, now and in later runs. "
        "Specify the IDs that a dry run shows, separated by commas, or `unknown` for data that records no owner.",
    )
    keep_hourly: int | None = _rule("Keep the newest backup of each hour, for this many hours.", 0)


@step("prune-backups")
def prune_backups(options: PruneBackupsOptions) -> PruneBackupsOutputs:
    """Remove a cluster's expired backups, unneeded binlogs and the remains of interrupted runs.

    These backups are always kept: the newest, the newest that passed verification, the newest that has not failed
    verification, and any that is being read. Omitted rules come from the cluster's annotation tiphys.dev/prune-backups,
    or from its last value if it has disappeared. Data of other installations is kept unless it is adopted.
    """
    from steps.cluster.model.policy.declared import with_declared

    namespace, cluster, dry_run = options.namespace, options.cluster, options.dry_run
    owners = _parse_owners(options.adopt)
    require_whole_id()
    kube = client.connect(namespace)
    resource = kube.find_cluster(cluster)
    declared = with_declared(kube, resource or Cluster({"metadata": {"name": cluster}}), strict=True)
    requested = {name: value for name, value in asdict(options).items() if name.startswith(("keep_", "max_"))}
    rules = read_rules(declared if resource or _annotation_of(declared) else None, requested)
    with closing(Bucket.from_environment(connections=32)) as bucket:
        removal_pending = any(cluster_of(marker.split("/")[1]) == cluster for marker in bucket.keys(f"{REMOVING}/"))
        finished = finish_removals(bucket, cluster, namespace, dry_run)
        catalog = read_catalog(bucket, cluster)
        ownership = ownership_of(bucket, catalog, cluster, namespace, rules, owners)
        plan = make_plan(bucket, catalog, cluster, namespace, rules, ownership)
        if resource is None and not removal_pending and not bucket.folders(f"{BINLOGS}/{namespace}/{cluster}/"):
            check_known(plan, whole_catalog(bucket, catalog), cluster, namespace)
        log_plan(plan)
        _warn_of_idle_groups(plan, catalog, dry_run)
        kept_after_all = [] if dry_run else apply(bucket, plan)
        created = resource.created_at if resource else None
        gone = [*plan.removed, *(leftover.name for leftover in plan.leftovers)] if dry_run else []
        gone += plan.without_binlogs
        binlogs = prune_binlogs(
            bucket, namespace, cluster, created=created, dry_run=dry_run, gone=gone, ownership=ownership
        )
    return _outputs(plan, finished, kept_after_all, binlogs, dry_run)


def read_rules(cluster: Cluster | None, requested: dict[str, int | None]) -> RetentionRules:
    """Return the retention rules. Parameters override the cluster's annotation, which overrides the defaults.

    Raises:
        BadParameters: The annotation is malformed.
    """
    overrides = " ".join(f"{name.replace('_', '-')}={value}" for name, value in requested.items() if value is not None)
    return RuleSource(None if cluster is None else _annotation_of(cluster), overrides).rules()


def _annotation_of(cluster: Cluster) -> str:
    return (cluster.annotations.get(ANNOTATION) or "").strip()


def _parse_owners(text: str | None) -> set[str]:
    owners = set((text or "").lower().replace(",", " ").split()) - {"false", "no", "off", "none"}
    if wrong := sorted(owner for owner in owners if not re.fullmatch(f"{ID_PATTERN}|{UNKNOWN}", owner)):
        raise BadParameters(
            f"adopt has {wrong[0]!r}; expected an installation ID or {UNKNOWN}. Run prune-backups without adopt, and "
            "its plan shows the values. Nothing was removed."
        )
    return owners


def ownership_of(
    bucket: Bucket, catalog: Catalog, cluster: str, namespace: str, rules: RetentionRules, adopt: Collection[str] = ()
) -> Ownership:
    return Ownership(bucket, catalog, namespace, cluster, adopt, rules.source.annotation if rules.source else "")


def plan_backups(ownership: Ownership, rules: RetentionRules, leases: Mapping[str, Sequence[str]]) -> PrunePlan:
    """Return a plan for only the finished backups. The rules count only those that are ours."""
    backups = ownership.catalog.of(ownership.cluster, ownership.namespace)
    notes, records = [], {}
    if source := rules.source:
        record = ownership.record
        rules = source.rules(record.annotation)
        if backups and record.annotation is None and source.annotation is None:
            notes.append("the cluster does not exist and its last rules are unknown. Set keep-last to choose rules")
        elif backups and record.annotation and not source.annotation:
            notes.append(f"{ANNOTATION} is not set, so its last value applies. To reset it, set it to `defaults`")
        if record.annotation is not None or record.adopted:
            records[record_key(ownership.namespace, ownership.cluster, ownership.catalog.installation)] = record.dump()
    foreign = {backup.name: reason for backup in backups if (reason := ownership.why_backup_kept(backup))}
    ours = [backup for backup in backups if backup.name not in foreign]
    return PrunePlan(
        rules,
        decide(candidates_of(ownership.catalog, ours, leases), rules, ownership.catalog.at),
        {backup.name: backup.size for backup in ours},
        notes=[*notes, *(f"{name}: not removed, because {reason}" for name, reason in foreign.items())],
        unprefixed={backup.name for backup in ours if backup.unprefixed},
        foreign=foreign,
        records=records,
        bases={backup.name for backup in ours if backup.is_base},
    )


def make_plan(  # noqa: C901
    bucket: Bucket,
    catalog: Catalog,
    cluster: str,
    namespace: str,
    rules: RetentionRules,
    ownership: Ownership | None = None,
) -> PrunePlan:
    """Read the cluster's objects in the bucket and decide which of them to delete."""
    at = catalog.at
    active, expired = active_leases(bucket, at)
    ownership = ownership or ownership_of(bucket, catalog, cluster, namespace, rules)
    plan = plan_backups(ownership, rules, active)
    for backup in catalog.unfinished:
        if cluster_of(backup.name) != cluster or backup.namespace not in ("", namespace):
            continue
        if not backup.ours:
            plan.notes.append(f"{backup.name}: not removed, because another program created this dump")
        elif at - backup.newest < LEFTOVER_AFTER:
            plan.notes.append(
                f"{backup.name}: not finished, but modified within the last day, so it may still be running"
            )
        elif backup.name in active:
            plan.notes.append(f"{backup.name}: not finished, but being read")
        elif reason := ownership.why_kept(backup.namespace, backup.unprefixed, backup.owner, backup.newest):
            plan.notes.append(f"{backup.name}: not finished, but {reason}")
        else:
            plan.leftovers.append(backup)
    for name, reason in catalog.unreadable.items():
        if cluster_of(name) == cluster:
            plan.notes.append(f"{name}: not removed, because it cannot be read: {reason}")
    namespaces = {backup.name: backup.namespace for backup in catalog.backups}
    unfinished = {backup.name for backup in catalog.unfinished}

    def is_own(name: str) -> bool:
        return cluster_of(name) == cluster and (name in plan.sizes if name in namespaces else ownership.owns("", False))

    plan.uploads.extend(
        upload
        for upload in list_uploads(bucket, f"{FOLDER}/{cluster}-")
        if upload.key.split("/")[1] not in unfinished
        and at - upload.begun >= LEFTOVER_AFTER
        and is_own(upload.key.split("/")[1])
    )
    existing = {*namespaces, *catalog.unreadable}
    plan.objects.extend(_old_records(bucket.own, ownership, cluster, existing, at))
    requested = [key.split("/")[1] for key in bucket.own.keys(f"{OPERATOR_REQUESTS}/{cluster}-")]
    plan.objects.extend(f"{OPERATOR_REQUESTS}/{name}" for name in requested if name in existing and is_own(name))
    if older := bucket.unprefixed:
        expired = active_leases(bucket.own, at)[1]
        with bucket.tolerating_denial(older):
            # Also list the backup folders, because the catalog omits a backup if S3 denies access to its manifest.
            existing.update(older.folders(f"{FOLDER}/"))
            plan.unprefixed_objects.extend(_old_records(older, ownership, cluster, existing, at))
    plan.objects.extend(key for key in expired if cluster_of(key.split("/")[1]) == cluster)
    return plan


def check_known(plan: PrunePlan, catalog: Catalog, cluster: str, namespace: str) -> None:
    """Raise BadParameters if there is nothing to prune for a cluster that does not exist.

    The caller has already found that the cluster does not exist. An empty plan then suggests a mistyped name.
    """
    if plan.decisions or plan.leftovers or plan.uploads or plan.objects or plan.unprefixed_objects or plan.notes:
        return
    others = sorted({backup.cluster for backup in catalog.backups if backup.namespace == namespace})
    raise BadParameters(
        f"Namespace {namespace} has no InnoDBCluster {cluster!r}, and the bucket has nothing to prune for that name. "
        f"Clusters with backups: {', '.join(others) or 'none'}."
    )


def _old_records(layer: Bucket, ownership: Ownership, cluster: str, existing: set[str], at: datetime) -> Iterable[str]:
    for record in list_objects(layer, f"{VERIFICATIONS}/{cluster}-"):
        name = record.key.split("/")[1]
        is_old = cluster_of(name) == cluster and name not in existing and at - record.modified > RECORDS_KEPT
        if is_old and ownership.owns_record(layer, record.key, record.modified):
            yield record.key


def log_plan(plan: PrunePlan) -> None:
    log("retention-rules-read", rules=str(plan.rules), backups=len(plan.decisions))
    for decision in plan.decisions:
        log(
            "backup-kept" if decision.keep else "removal-planned",
            backup=decision.name,
            bytes=plan.sizes[decision.name],
            because=list(decision.reasons),
        )
    for leftover in plan.leftovers:
        log(
            "leftover-backup-found",
            backup=leftover.name,
            bytes=leftover.size,
            newest=leftover.newest.isoformat(),
            uploads=len(leftover.uploads),
        )
    for note in plan.notes:
        log("removal-skipped", what=note)


def _warn_of_idle_groups(plan: PrunePlan, catalog: Catalog, dry_run: bool) -> None:
    remaining = {decision.name for decision in plan.decisions if decision.keep or dry_run}
    for group in idle_groups([each for each in catalog.backups if each.name in remaining], catalog.at):
        add_caveat(group.advice(), "idle-backups")


def _outputs(
    plan: PrunePlan, finished: list[str], kept_after_all: list[str], binlogs: list[PrunedHistory], dry_run: bool
) -> PruneBackupsOutputs:
    """`finished` are the backups whose removal an earlier attempt had begun."""
    removed = [name for name in plan.removed if name not in kept_after_all]
    unfinished = [backup for backup in plan.leftovers if backup.name not in kept_after_all]
    size = sum(plan.sizes[name] for name in removed) + sum(backup.size for backup in unfinished)
    kept = len(plan.decisions) - len(removed) + len(plan.foreign)
    leftovers = len(unfinished) + len(plan.uploads) + sum(history.uploads for history in binlogs)
    verb = "would remove" if dry_run else "removed"
    names = join_names(removed, 5)
    line = f"{verb} {len(removed)} of {len(plan.decisions)} backups{': ' * bool(removed)}{names}; {leftovers} leftovers"
    if finished:
        line += f"; finished removing {join_names(finished, 5)}"
    if binlogs:
        line += f"; {sum(history.objects for history in binlogs)} objects of the binlog archive"
        size += sum(history.bytes for history in binlogs)
    if plan.foreign:
        name, reason = next(iter(plan.foreign.items()))
        line += f"; {len(plan.foreign)} more backups are not ours, such as {name}: {reason}"
    if dry_run and not (removed or leftovers or size or any(history.objects for history in binlogs)):
        offer_only()  # The default advice is the real run, which would remove nothing.
    report = outputs_folder() / REPORT
    document = {
        "dryRun": dry_run,
        "rules": str(plan.rules),
        "backups": [{**asdict(decision), "bytes": plan.sizes[decision.name]} for decision in plan.decisions],
        "keptAfterAll": kept_after_all,
        "leftovers": [
            {"name": backup.name, "bytes": backup.size, "uploads": len(backup.uploads)} for backup in plan.leftovers
        ],
        "uploads": [upload.key for upload in plan.uploads],
        "leftAlone": plan.notes,
        "binlogs": [asdict(history) for history in binlogs],
    }
    report.write_text(json.dumps(document, indent=2) + "\n")
    return PruneBackupsOutputs(
        len(removed) + len(finished), kept, leftovers, size, plan=line, report=report, summary=line
    )
