"""Backward compatibility: adapters for old function signatures, and names that the current code no longer uses.

This package is referenced only by `steps/moved.txt`. An adapter's first parameter, `current`, is the function that it
wraps. The remaining parameters are those of the old signature. If the signatures differ only in a parameter's type, the
adapter uses the current parameter names and accepts both types.
"""
