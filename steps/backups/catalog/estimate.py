"""Estimates the duration of a recovery from the times that verifications have measured."""

from collections.abc import Sequence
from dataclasses import dataclass

from steps.backups.catalog.model import Backup
from steps.backups.catalog.verifications import Timing
from steps.core.text import counted, format_duration

SMALL_LOAD_BYTES = 10_000_000
SMALL_REPLAY_TRANSACTIONS = 1000
"""Up to these amounts, the duration of a load or a replay is taken as its start-up cost."""

MAX_FACTOR = 10
"""A measurement is a rate if it covers this many times the small amount. Otherwise it is scaled by at most this."""


@dataclass(frozen=True, kw_only=True)
class RecoveryEstimate:
    """The expected duration of each part of a recovery, in seconds. A part is None if it has not been measured."""

    backup: Backup
    transactions: int
    start_seconds: float
    load_seconds: float | None
    replay_seconds: float | None

    @property
    def seconds(self) -> int | None:
        if self.load_seconds is None or self.replay_seconds is None:
            return None
        return round(self.start_seconds + self.load_seconds + self.replay_seconds)

    def __str__(self) -> str:
        if self.load_seconds is None:
            kind = "physical backup" if self.backup.physical else "dump"
            return f"not measured for a {kind} of this size"
        restore = f"{format_duration(self.start_seconds + self.load_seconds)} to restore {self.backup.name}"
        transactions = counted(self.transactions, "transaction")
        if self.seconds is None or self.replay_seconds is None:
            return f"not measured for a replay of {transactions}, which follows about {restore}"
        if not self.transactions:
            return f"about {format_duration(self.seconds)} to restore {self.backup.name}"
        replay = f"{format_duration(self.replay_seconds)} to replay {transactions}"
        return f"about {format_duration(self.seconds)} ({restore}, {replay})"


def estimate_recovery(
    backup: Backup, transactions: int, backups: Sequence[Backup], *, starts_cluster: bool = True
) -> RecoveryEstimate:
    """Estimate how long it takes to restore `backup` and to replay `transactions` on it.

    The times come from the verifications of those `backups` that are of the same cluster.
    """
    loads: list[Timing] = []
    replays: list[Timing] = []
    for other in backups:
        if other.verification is None or _origin(other) != _origin(backup):
            continue
        replays += other.verification.replays
        # A dump is loaded row by row and a physical backup is copied, so their rates are unrelated.
        if other.physical == backup.physical:
            loads += other.verification.loads
    size = backup.size + (backup.base.size if backup.base else 0)
    load = _best_timing(loads, size, SMALL_LOAD_BYTES)
    replay = _best_timing(replays, transactions, SMALL_REPLAY_TRANSACTIONS)
    return RecoveryEstimate(
        backup=backup,
        transactions=transactions,
        start_seconds=load.start_seconds if load and starts_cluster else 0.0,
        load_seconds=_scaled(load, size, SMALL_LOAD_BYTES),
        replay_seconds=_scaled(replay, transactions, SMALL_REPLAY_TRANSACTIONS) if transactions else 0.0,
    )


def _origin(backup: Backup) -> tuple[str, str, bool]:
    return backup.namespace, backup.cluster, backup.foreign


def _best_timing(timings: Sequence[Timing], amount: int, small: int) -> Timing | None:
    """Return the newest timing that is a rate, or else the newest one that is close enough to `amount`."""
    rates = [each for each in timings if each.amount >= MAX_FACTOR * small]
    close = [each for each in timings if amount <= MAX_FACTOR * max(each.amount, small)]
    return max(rates or close, key=lambda each: each.at, default=None)


def _scaled(timing: Timing | None, amount: int, small: int) -> float | None:
    if timing is None:
        return None
    return timing.seconds * max(amount, small) / max(timing.amount, small)
