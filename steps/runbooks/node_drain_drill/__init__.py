"""The node-drain-drill runbook, which simulates node maintenance with a drain and measures the impact on clients."""
