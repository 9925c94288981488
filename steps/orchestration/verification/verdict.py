"""Computes the verdict on a backup from the results of its verification steps.

- FAIL: A file is missing or damaged, the restore fails, the restored data differs, a user-defined query returns an
  unexpected result, a budget (RTO, age) is exceeded, the binlog archive does not replay completely, or the recovered
  copy differs from the source.
- ABORTED: The run was stopped early, and no problem had been found until then.
- INVALID: The run did not finish for another reason, so it proves nothing about the backup. This includes a
  requested comparison with the source that did not cover everything.
- PASS: None of the above.
"""

from dataclasses import dataclass

from steps.backups.dump_format.manifest import MANIFEST
from steps.backups.scratch.records import (
    Damage,
    DataResult,
    ObjectCounts,
    ObjectsResult,
    ReplayResult,
    RestoreResult,
    ScratchTimes,
    VerificationRequest,
    seconds_between,
)
from steps.core.report.verdict import Outcome
from steps.core.text import format_bytes, format_duration, join_names
from steps.orchestration.verification.comparison_report import (
    ComparisonSummary,
    describe_recovery,
    replay_problems,
    summarize,
)
from steps.orchestration.verification.expectations import format_expectation

MAX_FINDINGS = 10
"""Maximum number of findings listed per type. report.json contains the full list."""


@dataclass(frozen=True)
class Phase:
    """One timed phase of a verification.

    Attributes:
        key: ready, loaded or checked.
        title: The label in the report.
        in_rto: Whether the phase counts toward the time to restore.
    """

    key: str
    title: str
    seconds: float
    in_rto: bool


@dataclass(frozen=True)
class Result:
    """The result of a verification.

    `objects`, `scratch`, `restoration`, `checks` and `replay` are None if the corresponding step did not run.

    Attributes:
        ended_at: ISO timestamp of the verdict.
        sentence: A one-sentence summary.
        problems: The reasons for a verdict other than PASS, as sentences.
        notes: Checks that passed, and remarks that do not affect the verdict.
        sound: Whether the files are intact, the backup restores and the data matches, or None if that is unknown. RTO
            and age limits, user-defined queries and the binlog archive do not affect this value.
        rto_seconds: Time from requesting the scratch cluster until its data was usable, or None if it never was.
    """

    order: VerificationRequest
    objects: ObjectsResult | None
    scratch: ScratchTimes | None
    restoration: RestoreResult | None
    checks: DataResult | None
    ended_at: str
    outcome: Outcome
    sentence: str
    problems: tuple[str, ...]
    notes: tuple[str, ...]
    sound: bool | None
    rto_seconds: float | None
    phases: tuple[Phase, ...]
    replay: ReplayResult | None = None

    @property
    def comparison(self) -> ComparisonSummary:
        return summarize(self.order, self.replay)

    @property
    def rpo_seconds(self) -> float | None:
        """The RPO: how many seconds of recent writes a recovery would lose.

        Without a verified binlog archive, this is the backup's age.
        """
        if self.replay and self.replay.rpo_seconds is not None:
            return self.replay.rpo_seconds
        return self.order.age_seconds if self.order.moment else None


def judge(
    request: VerificationRequest,
    objects: ObjectsResult | None,
    scratch: ScratchTimes | None,
    restoration: RestoreResult | None,
    checks: DataResult | None,
    replay: ReplayResult | None = None,
    *,
    ended_at: str,
    stopped: bool = False,
) -> Result:
    """Compute the verdict from the records of a run. A record is None if its step did not finish.

    Args:
        ended_at: ISO timestamp of the verdict.
        stopped: Whether a user stopped the run.
    """
    damage = damages(request, objects, restoration, checks)
    rto, phases = timing(scratch, restoration, checks, is_physical=request.is_physical)
    broken = _wrong_answers(checks) + _over_budget(request, rto)
    missing = _unfinished(request, objects, scratch, restoration, checks)
    sound = False if damage else None if missing else True
    compared = summarize(request, replay)
    differences = [f"After the recovery, {difference}." for difference in compared.found.differences]
    recovery = replay_problems(replay) + _shorten(differences, "differences from the source")
    uncompared = compared.detail if compared.status in ("not-run", "partial") else ""
    if request.binlogs and replay is None:
        missing = missing or "the binlog archive was not replayed"
    if damage or broken or recovery:
        outcome = Outcome.FAIL
    elif missing or uncompared:
        outcome = Outcome.ABORTED if stopped else Outcome.INVALID
    else:
        outcome = Outcome.PASS
    problems = damage + broken + recovery
    if missing and outcome is not Outcome.FAIL:
        problems.append(f"{'The run was stopped' if stopped else 'The run did not finish'}: {missing}.")
    elif uncompared and outcome is not Outcome.FAIL:
        problems.append(uncompared)
    notes = _passed_checks(request, objects, checks) + _replay_notes(replay) + _remarks(request, objects, checks)
    first = (damage or _answers_in_short(checks) or broken or recovery or [missing])[0]
    sentence = _sentence(request, outcome, first, rto)
    if sound and not broken and (ending := describe_recovery(replay, compared)):
        sentence = f"{request.backup} restores, {ending}"
    return Result(
        request,
        objects,
        scratch,
        restoration,
        checks,
        ended_at,
        outcome,
        sentence,
        tuple(problems),
        tuple(notes),
        sound,
        rto,
        phases,
        replay,
    )


def damages(
    request: VerificationRequest,
    objects: ObjectsResult | None,
    restoration: RestoreResult | None,
    checks: DataResult | None,
) -> list[str]:
    """Return one sentence for each problem with the backup's files or the restored data."""
    found = []
    if request.problem and objects is None:
        found.append(f"{Damage(MANIFEST, request.problem)}.")
    if objects:
        found += _shorten([f"{damage}." for damage in objects.damaged], "damaged files")
    if restoration and restoration.error and not restoration.refused:
        found.append(f"The backup could not be restored: {restoration.error}")
    if checks:
        tables = [f"{table.name}: {'; '.join(table.bad)}." for table in checks.tables if table.bad]
        found += _shorten(tables, "tables that differ")
        found += _shorten([f"{problem}." for kind in checks.kinds for problem in kind.bad], "objects that differ")
    return found


def _shorten(sentences: list[str], noun: str) -> list[str]:
    if len(sentences) <= MAX_FINDINGS:
        return sentences
    return [
        *sentences[:MAX_FINDINGS],
        f"There are {len(sentences) - MAX_FINDINGS} more {noun}. See report.json for the full list.",
    ]


def _wrong_answers(checks: DataResult | None) -> list[str]:
    if checks is None:
        return []
    wrong = []
    for answer in checks.answers:
        if answer.bad:
            # If a list of rows was expected, `answer.bad` already shows the expectation, so do not repeat it.
            expected = (
                ""
                if isinstance(answer.expect, list) and answer.expect
                else f"; expected: {format_expectation(answer.written or answer.expect)}"
            )
            wrong.append(f"Query “{answer.name}”: {answer.bad.rstrip('.')}{expected}.")
    return _shorten(wrong, "unexpected query results")


def _answers_in_short(checks: DataResult | None) -> list[str]:
    answers = checks.answers if checks else ()
    wrong = [answer.name for answer in answers if answer.bad]
    message = f"{len(wrong)} of {len(answers)} queries did not return the expected result ({join_names(wrong, 3)})"
    return [message] if wrong else []


def _over_budget(request: VerificationRequest, rto: float | None) -> list[str]:
    found = []
    if request.max_rto is not None and rto is not None and rto > request.max_rto:
        found.append(
            f"The data was usable after {format_duration(rto)}, but the budget is {format_duration(request.max_rto)} "
            "(max-rto)."
        )
    if request.max_age is not None and request.moment and request.age_seconds > request.max_age:
        found.append(
            f"The data in the backup was {format_duration(request.age_seconds)} old, but the budget is "
            f"{format_duration(request.max_age)} (max-age). A newer backup is needed."
        )
    return found


def _unfinished(
    request: VerificationRequest,
    objects: ObjectsResult | None,
    scratch: ScratchTimes | None,
    restoration: RestoreResult | None,
    checks: DataResult | None,
) -> str:
    """Describe the first verification stage that did not finish, or return "" if all of them did."""
    if objects is None:
        return "not all files of the backup were read"
    if request.mode == "objects":
        return ""
    if scratch is None:
        return f"the scratch cluster {request.scratch} did not become ready"
    if restoration is None:
        return "the restore did not finish"
    if restoration.refused:
        return f"the restore was refused: {restoration.error.rstrip('.')}"
    if checks is None and not restoration.error:
        return "the restored data was not checked"
    return ""


def timing(
    scratch: ScratchTimes | None,
    restoration: RestoreResult | None,
    checks: DataResult | None,
    *,
    is_physical: bool,
) -> tuple[float | None, tuple[Phase, ...]]:
    """Return the time to restore in seconds (None if the restore did not succeed) and the completed phases.

    A physical backup has no "ready" phase, because the scratch cluster starts as part of the restore.
    """
    phases: list[Phase] = []
    if scratch is None:
        return None, ()
    if not is_physical:
        phases.append(Phase("ready", "Cluster ready", seconds_between(scratch.requested_at, scratch.ready_at), True))
    if restoration is None or restoration.error:
        return None, tuple(phases)
    loaded = seconds_between(scratch.requested_at if is_physical else scratch.ready_at, restoration.ended_at)
    phases.append(Phase("loaded", "Data loaded", loaded, True))
    if checks is not None:
        phases.append(Phase("checked", "Checks done", seconds_between(restoration.ended_at, checks.ended_at), False))
    return seconds_between(scratch.requested_at, restoration.ended_at), tuple(phases)


def _passed_checks(request: VerificationRequest, objects: ObjectsResult | None, checks: DataResult | None) -> list[str]:
    found = []
    if objects and not objects.damaged:
        found.append(
            f"All {objects.files:,} files listed in {MANIFEST} have the expected size and SHA-256 "
            f"({format_bytes(objects.bytes)} read)."
        )
    if checks and not any(table.bad for table in checks.tables):
        same = sum(table.same for table in checks.tables)
        rows = sum(table.rows for table in checks.tables)
        is_counted = not checks.tables or any(table.expected is not None or table.chunks for table in checks.tables)
        has = f"the expected number of rows ({rows:,} in total)" if is_counted else f"{rows:,} rows in total"
        message = f"All {len(checks.tables):,} tables have {has} and pass CHECK TABLE"
        chunks = sum(table.chunks for table in checks.tables)
        if same:
            message += f"; {same:,} of {chunks:,} chunks were read back and match the backup byte for byte"
        found.append(f"{message}.")
    if checks and checks.kinds and not any(kind.bad for kind in checks.kinds):
        counted = ", ".join(format_count(kind) for kind in checks.kinds if kind.expected)
        found.append(f"All objects were restored: {counted or 'none were in the backup'}.")
    if checks and checks.answers and not any(answer.bad for answer in checks.answers):
        found.append(
            f"All {len(checks.answers)} queries in ConfigMap {request.queries_from} returned the expected result."
        )
    return found


def _replay_notes(replay: ReplayResult | None) -> list[str]:
    if replay is None:
        return []
    found = []
    if replay.transactions:
        end = f", up to {replay.last_gtid}, committed at {replay.last_committed}" if replay.last_gtid else ""
        found.append(
            f"The binlog archive was replayed: {replay.transactions:,} transaction{'s' * (replay.transactions > 1)} in "
            f"{format_duration(replay.seconds)}{end}."
        )
    if replay.rpo_seconds:
        found.append(
            f"Just before the replay, the archive lacked the live cluster's last {format_duration(replay.rpo_seconds)}"
            f" of writes: {replay.missing}."
        )
    elif replay.rpo_seconds == 0:
        found.append("The backup and the archive together contained every transaction of the live cluster.")
    return [*found, *replay.notes]


def format_count(kind: ObjectCounts) -> str:
    """Format an object count, such as ``1 view`` or ``2 views``."""
    return f"{kind.found} {kind.kind.removesuffix('s') if kind.found == 1 else kind.kind}"


def _remarks(request: VerificationRequest, objects: ObjectsResult | None, checks: DataResult | None) -> list[str]:
    """Return remarks that do not affect the verdict."""
    found = []
    if checks and (unknown := [table.name for table in checks.tables if table.uncompared]):
        found.append(
            "For these tables, only row counts were compared, because the backup does not record which rows each "
            f"chunk contains ({'another tool wrote it' if request.method == 'operator' else 'no primary key'}): "
            f"{join_names(unknown)}."
        )
    found += checks.notes if checks else ()
    if request.keyless and checks:
        found.append(
            f"Tables without a primary key, restored with an invisible one (invisible-key=true): "
            f"{join_names(list(request.keyless))}."
        )
    if objects and objects.strangers:
        found.append(
            f"Files in the backup's folder that its manifest does not list: {join_names(list(objects.strangers))}."
        )
    if request.mode == "full" and not request.questions:
        found.append(
            "No user-defined queries were run. To check the data itself, create a ConfigMap "
            f"{request.cluster}-verify-queries (docs/verify.md#your-own-queries)."
        )
    if request.mode == "objects":
        found.append(
            "Only the backup's files were read (mode=objects), so this run does not show whether it can be restored."
        )
    return found


def _sentence(request: VerificationRequest, outcome: Outcome, first: str, rto: float | None) -> str:
    match outcome:
        case Outcome.PASS if request.mode == "objects":
            return f"All files of {request.backup} are intact"
        case Outcome.PASS:
            rows = f"{request.rows:,} rows" if request.rows is not None else "its rows"
            return f"{request.backup} restores: {rows} were usable after {format_duration(rto or 0.0)}"
        case Outcome.FAIL:
            return f"{request.backup} fails: {first.removesuffix('.')}"
        case _:
            return f"{request.backup} was not verified: {first}"
