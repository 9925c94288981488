"""Changes a running cluster: creation, switches of the primary, restarts, repairs and fences."""
