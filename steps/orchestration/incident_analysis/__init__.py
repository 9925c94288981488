"""Collects the evidence of a failure, and identifies its likely cause."""
