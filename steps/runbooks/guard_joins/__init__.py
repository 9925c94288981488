"""The `guard-joins` runbook, which keeps the join guard running for one cluster."""
