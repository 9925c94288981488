"""The declaration of `start-game-days`."""

from steps.core.runbook import Declaration, Lock

RUNBOOK = Declaration(name="start-game-days", lock=Lock("start-game-days"), limited=False, account="tiphys-schedules")
