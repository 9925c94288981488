"""The declarations of `dispatch-alerts` and `dispatch-failure`."""

from steps.runbook import NO_LOCK, Declaration, Lock

ALERTS = Declaration(name="dispatch-alerts", lock=Lock("dispatch-alerts"), limited=False, account="tiphys-alerts")

FAILURE = Declaration(name="dispatch-failure", lock=NO_LOCK, limited=False, account="tiphys-alerts")
