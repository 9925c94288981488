"""What the runbooks share that create, follow and promote a standby, and that demote its source."""
