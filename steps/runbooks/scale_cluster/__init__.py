"""The scale-cluster runbook, which adds or removes servers and Routers."""
