"""Code shared by all drills: safety checks, fault injection, measurement, verdict and report.

The test clients are in :mod:`steps.drills.workload`. They write unique IDs through the Router, and every member is
checked for those IDs afterwards.
"""
