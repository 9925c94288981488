"""The set-topology runbook, which switches a group between single-primary and multi-primary mode."""
