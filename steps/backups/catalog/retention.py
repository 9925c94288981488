"""Pure functions that decide which backups of a cluster are kept, and by which rule.

The `keep-*` rules select the backups to keep, and `max-age-days` and `max-count` then limit that selection. The
following backups are always kept: the newest, the newest that passed verification, the newest that has not failed
verification, and any backup that is being read. Dumps and physical backups are evaluated separately. A base is kept
for as long as one of its differentials is, whatever the limits say. A backup that a person has asked to keep is kept in
addition to all these, so it displaces none of them. So is the last good backup of an earlier cluster with the same
name, up to `max-age-days`. A released backup can also be displaced by newer backups of other kinds and selections.
"""

import re
from collections.abc import Callable, Hashable, Iterable, Sequence
from dataclasses import dataclass, field, fields, replace
from datetime import UTC, datetime, timedelta
from typing import Any, NamedTuple

from steps.core.errors import BadParameters
from steps.core.text import join_names

DEFAULTS = "defaults"
"""The annotation value that selects the default rules."""


@dataclass(frozen=True)
class RuleSource:
    """The texts from which rules were read.

    Attributes:
        annotation: The cluster's annotation, which is empty if it is not set, or None if the cluster does not exist.
        overrides: The run's parameters, in the same format.
    """

    annotation: str | None
    overrides: str

    def rules(self, last_annotation: str | None = "") -> RetentionRules:
        """Return the rules. Without an annotation, `last_annotation` applies, which is None if it is unknown.

        If neither the cluster nor its last annotation is known, no backup expires unless the parameters say so.
        """
        text = self.annotation or last_annotation or DEFAULTS
        rules = RetentionRules(source=self)
        if self.annotation is None and last_annotation is None and "keep-" not in self.overrides:
            rules = RetentionRules(0, 0, 0, 0, source=self)
        elif text.lower() not in (DEFAULTS, "default"):
            rules = rules.with_text(text, "The annotation tiphys.dev/prune-backups")
        return rules.with_text(self.overrides, "The parameters")


@dataclass(frozen=True)
class RetentionRules:
    """Retention rules. Days, ISO weeks and months are in UTC, and only periods that have a backup are counted.

    Attributes:
        keep_last: Number of most recent backups to keep.
        keep_daily: Number of days for which the day's newest backup is kept.
        keep_weekly: Number of weeks for which the week's newest backup is kept.
        keep_monthly: Number of months for which the month's newest backup is kept.
        max_age_days: Older backups are deleted even if a rule keeps them. 0 means no limit.
        max_count: Maximum number of backups, even if the rules keep more. 0 means no limit.
        keep_hourly: Number of hours for which the hour's newest backup is kept.
        source: The texts that the rules were read from, or None if they were set directly.
    """

    keep_last: int = 3
    keep_daily: int = 7
    keep_weekly: int = 4
    keep_monthly: int = 6
    max_age_days: int = 0
    max_count: int = 0
    keep_hourly: int = 0
    source: RuleSource | None = field(default=None, compare=False, repr=False, kw_only=True)

    @classmethod
    def names(cls) -> list[str]:
        """Return the rule names in parameter form, such as ``keep-last``."""
        return [rule.name.replace("_", "-") for rule in fields(cls) if rule.compare]

    def with_text(self, text: str, where: str) -> RetentionRules:
        """Return a copy of the rules with overrides such as ``keep-daily=14 keep-monthly=12`` applied.

        Args:
            text: Pairs of name and value, separated by spaces or commas.
            where: The origin of the text, for the error message.

        Raises:
            BadParameters: The text is malformed or names an unknown rule.
        """
        changed: dict[str, Any] = {}
        for pair in re.split(r"[\s,]+", text.strip()):
            name, _, value = pair.partition("=")
            if pair and (name not in self.names() or not re.fullmatch(r"\d{1,5}", value)):
                raise BadParameters(
                    f"{where} has {pair!r:.60}; expected pairs such as keep-daily=14. The names are "
                    f"{', '.join(self.names())}, and each value must be a number of 0 or more."
                ).add_sequels("Nothing was removed.")
            if pair:
                changed[name.replace("-", "_")] = int(value)
        return replace(self, **changed)

    def __str__(self) -> str:
        return " ".join(f"{name}={getattr(self, name.replace('-', '_'))}" for name in self.names()).removesuffix(
            " keep-hourly=0"
        )


@dataclass(frozen=True)
class Candidate:
    """A finished backup.

    Attributes:
        moment: The snapshot time, with a time zone.
        verdict: The result of the last verification, or an empty string if there was none.
        read: Whether the backup is currently being read.
        selection: The schemas and tables that the backup is limited to. Empty for a full backup.
        verdict_unreadable: Whether one of the backup's verification records cannot be read.
        physical: Whether it is a physical backup instead of a dump.
        diverged: Whether it was taken from diverged members.
        is_base: Whether differentials can refer to it.
        base: The name of the base that a differential needs.
        needed_by: Backups that need it, but are not candidates, such as those of other installations.
        request: A description of the request to keep it, or an empty string.
        earlier_cluster: A number that the unreleased backups of one earlier cluster share, or 0 for other backups.
        successors: For a released backup, the newer good backups, which can end its need for binlogs.
        covered_by: Those of the successors that have all its tables, and so can displace it.
        is_refused: Whether it is unencrypted although the installation uses a key.
    """

    name: str
    moment: datetime
    verdict: str = ""
    read: bool = False
    selection: str = ""
    verdict_unreadable: bool = False
    physical: bool = False
    diverged: bool = False
    pod: str = ""
    is_base: bool = False
    base: str = ""
    needed_by: tuple[str, ...] = ()
    request: str = ""
    earlier_cluster: int = 0
    successors: frozenset[str] = frozenset()
    covered_by: frozenset[str] = frozenset()
    is_refused: bool = False


@dataclass(frozen=True)
class Decision:
    """Whether a backup is kept, and the reasons. `label` is a short form of the first reason to keep it."""

    name: str
    keep: bool
    reasons: tuple[str, ...]
    label: str = field(default="", compare=False)
    is_only_requested: bool = False


class _Reason(NamedTuple):
    text: str
    label: str = ""
    """A short form for tables, if the text is too long."""


def _keep(name: str, *reasons: _Reason) -> Decision:
    return Decision(name, True, tuple(each.text for each in reasons), reasons[0].label)


def decide(candidates: Sequence[Candidate], rules: RetentionRules, now: datetime) -> list[Decision]:
    """Return a decision for each backup of one cluster, newest first.

    Backups are grouped by kind (dump or physical) and by the schemas and tables they cover. The rules apply to each
    group separately, so that a partial backup never displaces a full one, and a physical backup never displaces a dump.
    Backups of diverged members are grouped by member, because each may have the only copy of some rows.
    A refused backup is subject to the rules, but displaces no encrypted one.
    """
    decisions = _decide_groups(_newest_first(candidates), rules, now)
    trusted = _newest_first(each for each in candidates if not each.is_refused)
    if len(trusted) == len(candidates):
        return decisions
    kept = {each.name: each for each in _decide_groups(trusted, rules, now) if each.keep}
    return [each if each.keep and not each.is_only_requested else kept.get(each.name, each) for each in decisions]


def _decide_groups(ordered: Sequence[Candidate], rules: RetentionRules, now: datetime) -> list[Decision]:
    by_selection: dict[tuple[bool, str | None, str], list[Candidate]] = {}
    for candidate in ordered:
        member = candidate.pod if candidate.diverged else None
        by_selection.setdefault((candidate.physical, member, candidate.selection), []).append(candidate)
    decisions = {
        each.name: each for group in by_selection.values() for each in _decide_group(group, ordered, rules, now)
    }
    return [decisions[candidate.name] for candidate in ordered]


def _decide_group(
    group: Sequence[Candidate], ordered: Sequence[Candidate], rules: RetentionRules, now: datetime
) -> list[Decision]:
    """Return the decisions for one group. Its released backups also compete with their successors in `ordered`."""
    decisions = _decide(group, rules, now)
    last_released = next((each for each in group if each.successors), None)
    if last_released is None:
        return decisions

    def decide_with(others: frozenset[str]) -> dict[str, Decision]:
        names = others | {each.name for each in group}
        return {each.name: each for each in _decide([each for each in ordered if each.name in names], rules, now)}

    for_data = decide_with(last_released.covered_by)
    for_binlogs = decide_with(last_released.successors)
    for index, candidate in enumerate(group):
        name = candidate.name
        if not (candidate.successors and decisions[index].keep):
            continue
        if not for_data[name].keep:
            decisions[index] = Decision(name, False, ("released", *for_data[name].reasons))
        elif not for_binlogs[name].keep or for_binlogs[name].is_only_requested:
            decisions[index] = replace(decisions[index], is_only_requested=True)
    return _with_bases(group, decisions)


def _newest_first(candidates: Iterable[Candidate]) -> list[Candidate]:
    return sorted(candidates, key=lambda candidate: (candidate.moment, candidate.name), reverse=True)


def _decide(ordered: Sequence[Candidate], rules: RetentionRules, now: datetime) -> list[Decision]:
    """Return decisions for backups of the same kind that cover the same schemas and tables, newest first.

    A backup that failed its last verification must not displace a good one. The rules are therefore applied to all
    backups and again to those that did not fail, and a backup is kept if either pass keeps it.
    """
    protected = _never_removed(ordered)
    kept = _apply_rules(ordered, rules)
    for name, reasons in _apply_rules(
        [candidate for candidate in ordered if candidate.verdict != "FAIL"], rules
    ).items():
        kept.setdefault(name, reasons)
    removed: dict[str, str] = {}
    for candidate in ordered:
        if candidate.name not in kept:
            removed[candidate.name] = "no rule keeps it"
        elif rules.max_age_days and now - candidate.moment > timedelta(days=rules.max_age_days):
            removed[candidate.name] = f"older than max-age-days={rules.max_age_days}"
    if rules.max_count:
        # Keep up to `max_count` backups, preferring protected backups, then those that have not failed verification.
        # If only some backups of equal priority fit within `max_count`, keep the newest.
        retained = [candidate for candidate in ordered if candidate.name not in removed or candidate.name in protected]
        retained.sort(key=lambda candidate: (candidate.name not in protected, candidate.verdict == "FAIL"))
        for candidate in retained[max(rules.max_count, len(protected)) :]:
            removed[candidate.name] = f"more than max-count={rules.max_count}"
    decisions = []
    for candidate in ordered:
        if candidate.name in protected:
            decisions.append(_keep(candidate.name, *protected[candidate.name], *kept.get(candidate.name, ())))
        elif candidate.name in removed:
            decisions.append(Decision(candidate.name, False, (removed[candidate.name],)))
        else:
            decisions.append(_keep(candidate.name, *kept[candidate.name]))
    decisions = _with_bases(ordered, decisions)
    with_spare = _with_bases(ordered, _with_spare(ordered, decisions))
    by_rules = with_spare if _fits_limits(ordered, decisions, with_spare, rules, now) else decisions
    return _with_requested(ordered, by_rules, _last_of_earlier_clusters(ordered, rules, now))


def _last_of_earlier_clusters(ordered: Sequence[Candidate], rules: RetentionRules, now: datetime) -> set[str]:
    last: dict[int, str] = {}
    for candidate in ordered:
        is_too_old = rules.max_age_days and now - candidate.moment > timedelta(days=rules.max_age_days)
        if candidate.earlier_cluster and candidate.verdict != "FAIL" and not is_too_old:
            last.setdefault(candidate.earlier_cluster, candidate.name)
    return set(last.values())


def _with_requested(ordered: Sequence[Candidate], by_rules: Sequence[Decision], earlier: set[str]) -> list[Decision]:
    """Also keep the backups that a person has asked to keep, those in `earlier`, and their bases."""
    decisions = list(by_rules)
    for index, (candidate, decision) in enumerate(zip(ordered, by_rules, strict=True)):
        other_reasons = decision.reasons if decision.keep else ()
        if candidate.request:
            decisions[index] = Decision(candidate.name, True, (candidate.request, *other_reasons), "requested")
        elif candidate.name in earlier:
            reason = "the last good backup of an earlier cluster with this name, until it is released"
            decisions[index] = Decision(candidate.name, True, (reason, *other_reasons), "old cluster")
    pairs = zip(by_rules, _with_bases(ordered, decisions), strict=True)
    return [replace(new, is_only_requested=new.keep and not old.keep) for old, new in pairs]


def _with_bases(ordered: Sequence[Candidate], decisions: Sequence[Decision]) -> list[Decision]:
    """Also keep each base that a remaining backup needs."""
    dependents = {each.name: list(each.needed_by) for each in ordered}
    for candidate, decision in zip(ordered, decisions, strict=True):
        if decision.keep and candidate.base in dependents:
            dependents[candidate.base].append(candidate.name)
    return [
        _keep(each.name, _Reason(f"base of {join_names(dependents[each.name], 3)}", "needed base"))
        if dependents[each.name] and not each.keep
        else each
        for each in decisions
    ]


def _with_spare(ordered: Sequence[Candidate], decisions: Sequence[Decision]) -> list[Decision]:
    """Also keep the newest sound backup that would survive the loss of the newest base."""
    newest_base = next((each.name for each in ordered if each.is_base), None)
    independent = (each for each in ordered if newest_base and newest_base not in (each.name, each.base))
    spare = next((each.name for each in independent if each.verdict != "FAIL"), None)
    reason = _Reason("the newest that does not need the newest base", "spare")
    return [_keep(spare, reason) if each.name == spare and not each.keep else each for each in decisions]


def _fits_limits(
    ordered: Sequence[Candidate],
    before: Sequence[Decision],
    after: Sequence[Decision],
    rules: RetentionRules,
    now: datetime,
) -> bool:
    """Return whether max-count and max-age-days allow the backups that only `after` keeps."""
    added = [each for each, old, new in zip(ordered, before, after, strict=True) if new.keep and not old.keep]
    is_too_old = any(now - each.moment > timedelta(days=rules.max_age_days) for each in added)
    are_too_many = sum(each.keep for each in after) > rules.max_count
    return not (rules.max_age_days and is_too_old) and not (rules.max_count and are_too_many)


def _never_removed(ordered: Sequence[Candidate]) -> dict[str, tuple[_Reason, ...]]:
    reasons: dict[str, tuple[_Reason, ...]] = {}

    def add(candidate: Candidate | None, text: str, label: str = "") -> None:
        if candidate is not None:
            reasons[candidate.name] = (*reasons.get(candidate.name, ()), _Reason(text, label))

    add(next(iter(ordered), None), "the newest", "newest")
    passed = next((candidate for candidate in ordered if candidate.verdict == "PASS"), None)
    add(passed, "the newest verified with PASS", "newest PASS")
    good = next((candidate for candidate in ordered if candidate.verdict != "FAIL"), None)
    if good is not None and good.name not in reasons:
        add(good, "the newest that has not failed verification", "newest")
    for candidate in ordered:
        if candidate.read:
            add(candidate, "being read")
        if candidate.verdict_unreadable:
            add(candidate, "unreadable verification")
    return reasons


def _apply_rules(ordered: Sequence[Candidate], rules: RetentionRules) -> dict[str, tuple[_Reason, ...]]:
    """Return the backups that the rules keep, each with the matching rules. If no rule is set, all are kept."""
    kept: dict[str, tuple[_Reason, ...]] = {}
    if not (rules.keep_last or rules.keep_hourly or rules.keep_daily or rules.keep_weekly or rules.keep_monthly):
        return {candidate.name: (_Reason("no rule is set"),) for candidate in ordered}
    for number, candidate in enumerate(ordered[: rules.keep_last], 1):
        kept[candidate.name] = (_Reason(f"last {number} of {rules.keep_last}"),)
    periodic_rules: list[tuple[str, str, int, Callable[[datetime], Hashable]]] = [
        ("hourly", "hourly", rules.keep_hourly, lambda at: f"{at:%Y-%m-%d %H}:00"),
        ("daily", "day", rules.keep_daily, lambda at: f"{at:%Y-%m-%d}"),
        ("weekly", "week", rules.keep_weekly, lambda at: f"{at:%G-W%V}"),
        ("monthly", "month", rules.keep_monthly, lambda at: f"{at:%Y-%m}"),
    ]
    for rule, label, count, period in periodic_rules:
        seen: set[Hashable] = set()
        for candidate in ordered:
            period_name = period(candidate.moment.astimezone(UTC))
            if period_name in seen:
                continue
            if len(seen) == count:
                break
            seen.add(period_name)
            reason = _Reason(f"{rule} {period_name}", f"{label} {period_name}")
            kept[candidate.name] = (*kept.get(candidate.name, ()), reason)
    return kept
