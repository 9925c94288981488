"""The `mirror-backups` step, which keeps a second copy of a cluster's backups and binlog archive."""

import re
from contextlib import ExitStack, closing
from dataclasses import asdict, dataclass, replace
from datetime import UTC, datetime, timedelta
from typing import Any

import click

from steps.backups.binlogs.archive.documents import iso
from steps.backups.catalog.retention import RetentionRules
from steps.backups.mirror.checks import judge_losses, judge_source
from steps.backups.mirror.location import pending_verdicts, pulled_mirror, read_settings
from steps.backups.mirror.status import MirrorStatus, mirror_name, read_statuses, save_status, status_key
from steps.backups.status.backups import BACKUP_OVERDUE
from steps.clients.s3.bucket import Bucket
from steps.clients.s3.other_buckets import open_other
from steps.clients.s3.refusals import optional_write
from steps.cluster.health.finding import advice_of
from steps.cluster.model.options import dry_run as dry_run_option
from steps.cluster.model.policy.mirror import MIRROR
from steps.core.advice import Risk, manual, offer
from steps.core.declare import TargetOptions, option_field, parameter, step
from steps.core.errors import BadParameters, FoundCritical, StepError, Temporary
from steps.core.log import log
from steps.core.outputs import OutputsWithRisk
from steps.core.parameters import CLUSTER_NAME, NAMESPACE_NAME, OBJECT_NAME, Text
from steps.core.text import counted, join_names, sentence
from steps.core.threads import map_in_threads
from steps.orchestration.schedules.key_watch import KeyWatch
from steps.runbooks.mirror_backups.buckets import Sides
from steps.runbooks.mirror_backups.following import Follower
from steps.runbooks.mirror_backups.mirror import Mirror, Policy
from steps.runbooks.mirror_backups.retention import MIN_AGE_DAYS, Retention

_DEFAULT = RetentionRules()
_OWNERS = Text("installation IDs, separated by commas", "A-Fa-f0-9, ", 200, example="0123456789ab")


def _rule(meaning: str, value: int) -> Any:
    text = f"{meaning} If empty, the mirror's last value applies, which is {value} at first."
    return option_field(type=click.IntRange(0, 10_000), default=None, help=text)


@dataclass(frozen=True, kw_only=True)
class MirrorOptions(TargetOptions):
    cluster: str = option_field(
        required=True, type=CLUSTER_NAME, help="Cluster whose backups are copied. It need not exist here."
    )
    to_bucket: str | None = option_field(
        type=OBJECT_NAME, default=None, help="Secret with the keys of tiphys-s3 for the bucket to push to."
    )
    from_bucket: str | None = option_field(
        type=OBJECT_NAME,
        default=None,
        help="Secret with the keys of tiphys-s3 for the bucket to pull from. Its keys need only to read.",
    )
    from_namespace: str | None = option_field(
        type=NAMESPACE_NAME, default=None, help="Namespace of the cluster. If empty, it is that of the run."
    )
    min_age_days: int | None = _rule("Keep every backup for this many days after it has arrived.", MIN_AGE_DAYS)
    keep_last: int | None = _rule("Keep this many of the newest backups.", _DEFAULT.keep_last)
    keep_daily: int | None = _rule("Keep the newest backup of each of this many days.", _DEFAULT.keep_daily)
    keep_weekly: int | None = _rule("Keep the newest backup of each of this many weeks.", _DEFAULT.keep_weekly)
    keep_monthly: int | None = _rule("Keep the newest backup of each of this many months.", _DEFAULT.keep_monthly)
    adopt: str | None = option_field(
        type=_OWNERS,
        default=None,
        help="Further installations whose backups of this cluster belong in the mirror, now and in later runs.",
    )
    max_age_hours: int = option_field(
        type=click.IntRange(1, 24 * 400),
        default=BACKUP_OVERDUE // timedelta(hours=1),
        help="A declared mirror without binlogs is reported if its newest backup is older than this.",
    )
    verify_weekly: bool = option_field(
        type=click.BOOL, default=False, help="Let the weekly verification also restore from a declared mirror."
    )
    follow: bool = option_field(
        type=click.BOOL, default=False, help="Keep copying until the run is stopped, as a declared mirror does."
    )
    dry_run: bool = option_field(dry_run_option)
    forget: bool = option_field(
        type=click.BOOL,
        default=False,
        help="Only remove the status of a mirror that is no longer used, so that checks omit it. Its copies stay.",
    )


@dataclass(frozen=True)
class MirrorOutputs(OutputsWithRisk):
    recoverable_until: str = parameter(
        "Latest time to which the mirror can recover. Empty if it has no backup.", is_global=True
    )
    copied: int = parameter("Number of backups that were copied, or would be in a dry run.", is_global=True)
    removed: int = parameter("Number of backups that were pruned, or would be in a dry run.", is_global=True)
    gaps: str = parameter("Periods that the mirror cannot recover.", is_global=True)
    plan: str = parameter("One-line summary of the result.", is_global=True)
    summary: str = parameter("The same as plan.", is_global=True, default="")


@step(MIRROR)
def mirror_backups(options: MirrorOptions) -> MirrorOutputs:
    """Copy a cluster's backups and binlog archive to or from another bucket, and prune the copy by its own rules.

    The step checks the hash of each object, and needs no backup key. It never copies a deletion or overwrites intact
    backup data. It exits with code 31 if an object of the source has changed or is damaged, or if the mirror has lost
    an object that it cannot copy again.
    """
    if bool(options.to_bucket) == bool(options.from_bucket):
        raise BadParameters("Set either to-bucket=SECRET to push the backups, or from-bucket=SECRET to pull them.")
    if not options.follow:
        return _mirror(options, None)
    keys = KeyWatch()
    keys.add_secret(options.to_bucket or options.from_bucket)
    return keys.run(lambda: _mirror(options, keys))


def _mirror(options: MirrorOptions, keys: KeyWatch | None) -> MirrorOutputs:
    """Copy once, or with `keys` until the step is stopped."""
    with ExitStack() as opened:
        run = _Run(options, opened)
        if options.forget:
            return run.forget()
        try:
            mirror = run.open()
            if mirror.survey.not_found and not options.follow:  # A following mirror waits for the first backup.
                raise BadParameters(mirror.survey.not_found)
            if options.dry_run:
                return _preview(mirror)
            run.copy(mirror, keys)
        except StepError as error:
            run.report_failure(error)
            raise
    return _conclude(mirror, run.status)


class _Run:
    """Opens the buckets, and stores the mirror's status."""

    def __init__(self, options: MirrorOptions, opened: ExitStack) -> None:
        self._options = options
        self._opened = opened
        self._own = opened.enter_context(closing(Bucket.from_environment()))
        name = mirror_name(options.to_bucket, options.from_bucket)
        stored = read_statuses(self._own, options.namespace, options.cluster).get(name)
        self.status = stored or MirrorStatus(name=name, written=datetime.now(UTC))

    def open(self) -> Mirror:
        options, own = self._options, self._own
        secret = options.to_bucket or options.from_bucket or ""
        other = open_other(read_settings(options.namespace, secret), may_write=bool(options.to_bucket))
        self._opened.enter_context(closing(other))
        namespace = options.from_namespace or options.namespace
        source, copy = (own, other.own) if options.to_bucket else (other, pulled_mirror(own, namespace))
        sides = Sides(source, copy, namespace, options.cluster)
        sides.check_access(may_write=not options.dry_run)
        rules = {name: value for name, value in asdict(options).items() if name.startswith(("keep_", "min_"))}
        policy = Policy(
            retention={name.replace("_", "-"): value for name, value in rules.items() if value is not None},
            adopt=re.findall(r"\w+", (options.adopt or "").lower()),
            max_age=timedelta(hours=options.max_age_hours),
            verdicts=pending_verdicts(own, other) if options.to_bucket else None,
        )
        return Mirror(sides, policy, self.status)

    def forget(self) -> MirrorOutputs:
        options, status = self._options, self.status
        known = read_statuses(self._own, options.namespace, options.cluster)
        if status.name not in known:
            others = join_names([each.title for each in known.values()]) or "none"
            raise BadParameters(f"{options.cluster} has no status of {status.title}. Its mirrors: {others}.")
        if not options.dry_run:
            self._own.delete(status_key(options.namespace, options.cluster, status.name))
        verb = "would remove" if options.dry_run else "removed"
        summary = f"{verb} the status of {status.title}; its copies stay"
        return MirrorOutputs("", 0, 0, "", plan=summary, summary=summary, risk=Risk.NONE)

    def copy(self, mirror: Mirror, keys: KeyWatch | None) -> None:
        try:
            self._copy(mirror, keys)
        except StepError as error:
            if keys:
                keys.restart_if_changed()  # The status must not report a new key as a failure.
            if self.status.until:  # The stored status may promise what is no longer there.
                self._report(mirror.status(str(error)))
            raise

    def _copy(self, mirror: Mirror, keys: KeyWatch | None) -> None:
        if keys:
            Follower(mirror).run(self._report, keys.reason_to_stop)
            raise Temporary("The mirror was stopped. The next run resumes where it ended.")
        map_in_threads(lambda run_pass: run_pass(), [mirror.copy_backups, mirror.copy_binlogs])
        mirror.audit()
        self._report(mirror.status())

    def _report(self, status: MirrorStatus) -> None:
        if (findings := judge_source(status)) and findings != judge_source(self.status):
            log("mirror-source-damaged", reason=findings[0].seen)
        self.status = status
        with optional_write("The state of the mirror was not stored.", (StepError,)):
            save_status(self._own, self._options.namespace, self._options.cluster, status)

    def report_failure(self, error: StepError) -> None:
        """Store the cause for the checks. A single run shows it to its user, who may only have mistyped a name."""
        if self._options.follow and not self._options.dry_run:
            self._report(replace(self.status, written=datetime.now(UTC), error=str(error)))
        # The default advice is to check the cluster, which need not exist.
        offer(manual("Correct the cause, and run mirror-backups again. It resumes where it ended.", str(error)))


def _preview(mirror: Mirror) -> MirrorOutputs:
    missing = [each.name for each in mirror.survey.missing]
    expired = Retention(mirror.sides, mirror.survey.record).plan().removed
    risk = Risk.DATA_LOSS if expired else Risk.NONE
    copies = join_names(missing) or "no backup"
    plan = f"would copy {copies} and any new binlogs, and prune {join_names(expired) or 'none'}"
    return replace(_outputs(mirror.status(), len(missing), len(expired), plan), risk=risk)


def _conclude(mirror: Mirror, status: MirrorStatus) -> MirrorOutputs:
    copied = f"{counted(len(mirror.copied), 'backup')} and {counted(mirror.binlogs.copied, 'binlog piece')}"
    summary = f"copied {copied}, and pruned {join_names(mirror.pruned) or 'none'}; {status.describe()}"
    outputs = _outputs(status, len(mirror.copied), len(mirror.pruned), summary)
    if findings := [*judge_source(status), *judge_losses(status)]:
        message = f"{sentence(findings[0].seen)} {sentence(status.describe())}"
        raise FoundCritical(message, outputs, advice=advice_of(mirror.sides.cluster, findings))
    return outputs


def _outputs(status: MirrorStatus, copied: int, removed: int, plan: str) -> MirrorOutputs:
    until = iso(status.until) if status.until else ""
    return MirrorOutputs(until, copied, removed, "; ".join(status.gaps), plan, summary=plan)
