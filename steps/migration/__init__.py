"""What `migrate-in`, `cut-over` and `reap` share to move a running server into a cluster."""
