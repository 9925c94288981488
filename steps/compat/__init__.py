"""Backward compatibility: adapters for old function signatures, and names that the current code no longer uses.

This package is referenced only by `steps/moved.txt`. An adapter takes the current function as `current`, followed by
the parameters of the old signature. If only a parameter's type has changed, the adapter keeps the current parameter
names and handles both old-style and new-style calls.
"""
