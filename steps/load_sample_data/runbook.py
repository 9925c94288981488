"""The declaration of `load-sample-data`."""

from steps.runbook import Declaration

RUNBOOK = Declaration(
    name="load-sample-data", changes=("data",), webhook=("cluster", "rows", "schema", "seed", "parallel")
)
