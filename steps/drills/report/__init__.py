"""The result, verdict and report of a drill."""
