"""Masks the rows of a dump while the server loads them."""
