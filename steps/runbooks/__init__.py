"""One package for each WorkflowTemplate, with its declaration and its steps. No runbook imports another."""
