"""Starts runbooks for the firing alerts of Alertmanager or Grafana."""
