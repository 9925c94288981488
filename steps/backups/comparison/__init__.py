"""Compares the rows, definitions and accounts of two servers."""
