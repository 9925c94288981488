"""The declaration of `game-day`."""

from steps.game_day.options import NAMES_ONLY
from steps.runbook import Declaration, Lock

RUNBOOK = Declaration(
    name="game-day",
    # Its drills need the cluster's mutex and a slot, so the game day must hold neither.
    lock=Lock("game-day-{cluster}"),
    limited=False,
    dry_run="Checks the list of drills and the cluster, and prints the plan.",
    approval=True,
    account="tiphys-game-days",
    webhook=(
        *("cluster", "drills", "dry-run", "on-failure", "steady-limit-seconds", "drill-limit-minutes", "min-score"),
        *("fail-on-regression", "regression-percent", "regression-floor-seconds"),
    ),
    narrowed={"drills": NAMES_ONLY},
)
