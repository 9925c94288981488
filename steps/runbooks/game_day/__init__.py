"""The game-day runbook, which runs several drills in sequence and compares their results with earlier runs."""
