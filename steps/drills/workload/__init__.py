"""Test clients that measure downtime and lost writes while a drill or runbook changes a cluster."""
