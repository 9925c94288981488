"""Fills a cluster with sample data."""

from hera.workflows import WorkflowTemplate

from steps.runbooks.load_sample_data.step import load_sample_data
from workflows.building.containers import container
from workflows.building.pack import runbook, workflow_parameters

DESCRIPTION = """\
Fills a cluster with sample data: employees with their departments, titles and salaries, linked by foreign keys. The
same seed and number of rows always give the same data. If a load is interrupted, run it again to continue.

A schema with objects that this template did not create is refused. With `replace`, such tables are moved to a schema
named `SCHEMA__before_ID`. Views, routines, triggers and events cannot be moved, so they are always refused.
"""


def build() -> WorkflowTemplate:
    with runbook(
        "load-sample-data",
        title="Load sample data",
        summary="Fills a cluster with sample data.",
        description=DESCRIPTION,
        parameters=workflow_parameters([load_sample_data]),
    ) as template:
        container(load_sample_data)
    return template
