"""Replaces live tables with restored ones in one atomic step, and keeps the old tables."""
