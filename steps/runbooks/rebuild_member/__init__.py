"""The rebuild-member runbook, which replaces the volume of a secondary with a new copy of the group's data."""
