"""Evaluation of retryStrategy, which decides whether and when to retry. Modelled on Argo's processNodeRetries."""

import re
from collections.abc import Mapping
from datetime import datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.core.timestamps import require_time
from tiphys.local.engine.expression import evaluate_bool
from tiphys.local.engine.model import SpecError, any_int, failed, parse_duration
from tiphys.local.engine.run import Run
from tiphys.local.engine.scope import retry_variables
from tiphys.local.engine.substitute import substitute

_TRANSIENT = re.compile(r"timed? ?out|connection (?:refused|reset)|too many requests|temporar|exit code 64", re.I)


def evaluate_retry(
    run: Run, node: Object, attempts: list[Object], strategy: Object, variables: Mapping[str, Any]
) -> None:
    """Complete the Retry node if its last attempt succeeded or must not be retried.

    Unlike in Argo, the policy, limit and expression are evaluated before the backoff delay.

    Raises:
        SpecError, ExpressionError, UnresolvedError: The retry strategy is invalid.
    """
    last = attempts[-1]
    if not failed(last):
        end(run, node, last, "Succeeded", "")
        return
    if run.shutdown:
        end(run, node, last, last["phase"], f"Stopped with strategy '{run.shutdown}'")
        return
    if not _policy_allows(strategy, last):
        end(run, node, last, last["phase"], last.get("message", ""))
        return
    limit = strategy.get("limit")
    if limit is not None and len(attempts) > any_int(limit, "retryStrategy.limit"):
        end(run, node, last, last["phase"], "No more retries left")
        return
    if expression := strategy["expression"]:
        scope = {**variables, **retry_variables(attempts)}
        if not evaluate_bool(substitute(expression, scope), scope):
            end(run, node, last, last["phase"], "retryStrategy.expression evaluated to false")


def _policy_allows(strategy: Object, last: Object) -> bool:
    """Return whether the retry policy allows a retry after the attempt `last`."""
    policy = strategy.get("retryPolicy") or ("Always" if strategy["expression"] else "OnFailure")
    allowed: dict[str, bool] = {
        "Always": True,
        "OnFailure": last["phase"] == "Failed",
        "OnError": last["phase"] == "Error",
        "OnTransientError": _TRANSIENT.search(last.get("message", "")) is not None,
    }
    if policy not in allowed:
        raise SpecError(f"retryStrategy.retryPolicy: {policy!r} is not one of {', '.join(allowed)}")
    return allowed[policy]


def end(run: Run, node: Object, last: Object, phase: str, message: str) -> None:
    """Complete the Retry node with the outputs of its last attempt."""
    if "outputs" in last:
        node["outputs"] = last["outputs"]
    run.mark(node, phase, message)


def backoff_deadline(
    run: Run, node: Object, attempts: list[Object], strategy: Object
) -> tuple[datetime | None, datetime | None]:
    """Return the earliest start time of the next attempt, and the deadline for all attempts.

    Each value is None if the retry strategy does not set it. The node is marked as failed if there is not enough time
    left for another attempt.

    Raises:
        SpecError: A duration is missing or invalid.
    """
    backoff = strategy.get("backoff")
    if not backoff:
        return None, None
    if not backoff.get("duration"):
        raise SpecError("retryStrategy.backoff.duration: missing")
    deadline: datetime | None = None
    last = attempts[-1]
    if backoff.get("maxDuration"):
        deadline = require_time(attempts[0]["startedAt"]) + parse_duration(backoff["maxDuration"])
        if run.now > deadline:
            end(run, node, last, last["phase"], "Max duration limit exceeded")
            return None, None
    wait = parse_duration(backoff["duration"])
    if backoff.get("factor") is not None:
        factor = any_int(backoff["factor"], "retryStrategy.backoff.factor")
        if factor > 0:
            wait = wait * min(factor ** (len(attempts) - 1), 10**6)
    if backoff.get("cap"):
        wait = min(wait, parse_duration(backoff["cap"]))
    next_start = require_time(last["finishedAt"]) + wait
    if deadline is not None and next_start > deadline:
        end(run, node, last, last["phase"], "Backoff would exceed max duration limit")
        return None, None
    if next_start > run.now:
        seconds = int(wait.total_seconds())
        minutes = f"{seconds // 60} minutes " if seconds >= 60 else ""
        run.mark(node, "Running", f"Backoff for {minutes}{seconds % 60} seconds")
    return next_start, deadline
