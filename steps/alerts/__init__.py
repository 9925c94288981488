"""Starts runbooks for alerts, failed servers and unexpected changes of the primary."""
