"""Checks that the answer to an approval form was given in this run.

`argo resubmit --memoized` shows the form again, but skips the pod that checks the answer if it succeeded in the first
run (FormulateResubmitWorkflow in workflow/util/util.go). The run then continues after any answer, or without one.
"""

import os

from steps.core.errors import Refused
from steps.core.outputs import INTERNAL_PREFIX, write_output

OUTPUT = f"{INTERNAL_PREFIX}answered_run"
VARIABLE = "TIPHYS_ANSWERED_RUN"
"""Environment variable with that output. Templates before 0.5.0 do not set it."""


def record() -> None:
    """Record that this run has been approved."""
    write_output(OUTPUT, os.environ.get("TIPHYS_WORKFLOW", ""))


def require(run: str, namespace: str) -> None:
    """Raise Refused if `run`, whose form has ended, did not check the answer itself."""
    if os.environ.get(VARIABLE, run) != run:
        reason = "this run has skipped the check of its approval, as `argo resubmit --memoized` does"
        raise Refused.because([f"{reason}: submit a new run with `argo resubmit {run} -n {namespace}`, and approve it"])
