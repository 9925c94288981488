"""The reap runbook, which cleans up after runs that finished or were deleted without rolling back."""
