"""The declaration of `game-day`."""

from steps.core.runbook import Declaration, Lock
from steps.runbooks.game_day.options import NAMES_ONLY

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

STEPS = {
    "game-day-late-report": (
        "steps.runbooks.game_day.report:game_day_late_report",
        "Report on a game day that was stopped.",
    ),
    "game-day-preflight": (
        "steps.runbooks.game_day.preflight:game_day_preflight",
        "Validate a list of drills and check the cluster.",
    ),
    "game-day-report": (
        "steps.runbooks.game_day.report:game_day_report",
        "Compute a game day's verdict and write its report.",
    ),
    "game-day-run": ("steps.runbooks.game_day.step:game_day_run", "Run several drills in sequence."),
    "game-day-stop": ("steps.runbooks.game_day.step:game_day_stop", "Stop a game day's running drills."),
}
