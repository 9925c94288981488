"""The failover-drill runbook, which injects one fault and measures its impact on clients."""
