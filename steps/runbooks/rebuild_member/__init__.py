"""The rebuild-member runbook, which replaces a secondary with a new server on an empty volume."""
