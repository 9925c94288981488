"""Backups with `method=operator`, which the operator writes with MySQL Shell."""
