"""The parts of automatic repairs that other runbooks use. See docs/auto-repair.md."""
