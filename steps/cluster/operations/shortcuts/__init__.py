"""Shortcuts past the operator's timers. Each needs evidence that the operator is done, and otherwise does nothing."""
