"""The advice to read a run's report."""

from steps.core.advice import Advice, manual


def read_report(run: str, namespace: str, reason: str) -> Advice:
    return manual(f"Read the report:\ntiphys report {run} -n {namespace}", reason)
