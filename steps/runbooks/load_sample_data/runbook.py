"""The declaration of `load-sample-data`."""

from steps.core.runbook import Declaration

RUNBOOK = Declaration(
    name="load-sample-data", changes=("data",), webhook=("cluster", "rows", "schema", "seed", "parallel")
)

STEPS = {
    "load-sample-data": ("steps.runbooks.load_sample_data.step:load_sample_data", "Fill a cluster with sample rows."),
}
