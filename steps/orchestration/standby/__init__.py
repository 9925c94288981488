"""Shared code of the runbooks that create, follow and promote a standby, and that demote its source."""
