"""Compares the plan that a run makes after an approval with the plan that was approved.

A plan's scope is a set of phrases that name its actions, objects and kinds of loss. The run's outputs carry a digest of
each phrase, because a phrase may contain users' text, in which Argo would expand `{{...}}`.
"""

import hashlib
import os
from collections.abc import Collection

from steps.core.errors import Refused
from steps.core.outputs import INTERNAL_PREFIX, write_output
from steps.core.text import join_names

REQUESTED, APPROVED = f"{INTERNAL_PREFIX}requested_plan", f"{INTERNAL_PREFIX}approved_plan"
"""Outputs with the scope that a step asks to have approved, and with its copy that is made after the answer."""
VARIABLE = "TIPHYS_PLAN"
"""Environment variable with one of those outputs: the request in the step that checks the answer, and else the copy."""
MAX_PHRASES = 500
"""A larger scope gets one digest as a whole, to keep the Workflow object small. It must then stay exactly the same."""

_FORMAT = "v1"


def request(scope: Collection[str], may_grow: str = "") -> str:
    """Record the scope that the approval will cover, and return the sentences that explain this to the approver.

    Args:
        may_grow: The counts that the approval does not fix, such as "the number of rows".
    """
    digests = [_digest_of_all(scope)] if len(scope) > MAX_PHRASES else sorted({_digest(each) for each in scope})
    write_output(REQUESTED, ",".join([_FORMAT, *digests]))
    terms = "After the approval, the run plans again. It is refused if it would then take other actions, touch other "
    terms += "objects or cause another kind of loss."
    return f"{terms} Until then, {may_grow} may grow." if may_grow else terms


def exists() -> bool:
    """Return whether the run has an approved plan. A step whose plan is slow needs to make it only if so."""
    return _recorded() is not None


def confirm() -> None:
    """Copy the requested scope to an output that later steps cannot overwrite."""
    if exists():
        write_output(APPROVED, os.environ[VARIABLE])


def covers(phrase: str) -> bool:
    return _digest(phrase) in (_recorded() or ())


def require_covered(scope: Collection[str]) -> None:
    """Raise Refused if the run has an approved plan, and `scope` goes beyond it. A smaller plan is covered."""
    approved = _recorded()
    if approved is None or _digest_of_all(scope) in approved:
        return
    if added := sorted({each for each in scope if _digest(each) not in approved}):
        reason = f"the cluster has changed since the approval, which does not cover this: {join_names(added)}"
        raise Refused.because([f"{reason}. Submit the runbook again, and approve its new plan"])


def _recorded() -> set[str] | None:
    """Return the digests in `VARIABLE`. Without any, it is empty or an expression that Argo has left unresolved."""
    version, *digests = os.environ.get(VARIABLE, "").split(",")
    return set(digests) if version == _FORMAT else None


def _digest(phrase: str) -> str:
    return hashlib.sha256(phrase.encode(errors="backslashreplace")).hexdigest()[:16]


def _digest_of_all(scope: Collection[str]) -> str:
    return _digest("\0".join(sorted(set(scope))))
