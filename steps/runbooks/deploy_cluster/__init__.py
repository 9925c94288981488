"""The deploy-cluster runbook, which creates an InnoDBCluster or updates an existing one."""
