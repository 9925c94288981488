"""The notify-test runbook, which checks that notifications arrive."""
