"""Loads the definitions, rows, accounts and settings of a dump into a cluster."""
