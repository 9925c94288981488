"""The switch-primary runbook, which makes another member the primary."""
