"""Steps that CronWorkflows use to run a runbook on each cluster that has opted in."""
