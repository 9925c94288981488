"""The declarations of `check-cluster` and `check-all-clusters-once`."""

from steps.runbook import NO_LOCK, Declaration

RUNBOOK = Declaration(name="check-cluster", lock=NO_LOCK, limited=False, webhook=("cluster", "fail-on", "print-json"))

ALL_CLUSTERS = Declaration(name="check-all-clusters-once", lock=NO_LOCK, limited=False)
