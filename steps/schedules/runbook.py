"""The declarations of `start-game-days` and `start-for-clusters`."""

from steps.runbook import NO_LOCK, Declaration, Lock

GAME_DAYS = Declaration(name="start-game-days", lock=Lock("start-game-days"), limited=False, account="tiphys-schedules")

FOR_CLUSTERS = Declaration(name="start-for-clusters", lock=NO_LOCK, limited=False, account="tiphys-schedules")
