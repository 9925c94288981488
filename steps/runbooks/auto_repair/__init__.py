"""The `auto-repair` runbook, which follows the advice for a cluster as far as its annotations allow."""
