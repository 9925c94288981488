"""Notifications about failed runs, critical findings, waiting approvals and stuck runs."""
