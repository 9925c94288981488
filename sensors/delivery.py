"""Retries, rate limits and dead letters for Sensor triggers.

Argo Events retries the creation of a run after every API error, even if a run of that name already exists. After the
last retry it calls the dead-letter trigger, which has no access to the error. The dead letter therefore records only
the request, and the `reap` step later checks whether the run exists.
"""

from collections.abc import Sequence
from typing import Any

from steps.runbooks.reap.dead_letters import LABEL

RETRIES = {"steps": 3, "duration": "500ms", "factor": 2}
"""Retry settings for creating a run.

There are only a few retries, because an event with a reused idempotency key fails on every attempt. While such an event
is being retried, other events have to wait. The routes take turns.
"""

LETTER_RETRIES = {"steps": 10, "duration": "1s", "factor": 2}
"""Retry settings for writing a dead letter, the only record of an event whose run could not be created.

The retries continue for 9 to 17 minutes, to outlast an API server outage. If the Sensor stops during that time, the
event is redelivered.
"""

RATE = {"unit": "Second", "requestsPerUnit": 5}
"""Rate limit per trigger. Excess events wait on the event bus. After an idle period, a burst of eleven is allowed."""

REJECTION_RATE = {"unit": "Second", "requestsPerUnit": 2}
"""Rate limit for the dead letters of rejected events. A Sensor's API client makes five requests a second in total."""


def copied(dependencies: Sequence[str], key: str, destination: str, *, raw: bool = False) -> list[dict[str, Any]]:
    """Return the trigger parameters that copy a field from whichever dependency has received the event."""
    source = {"dataKey": key, "useRawData": True} if raw else {"dataKey": key}
    return [{"src": {"dependencyName": name, **source}, "dest": destination} for name in dependencies]


def with_rejections(sensor: dict[str, Any], dependencies: Sequence[dict[str, Any]], origin: str) -> dict[str, Any]:
    """Add a trigger that stores `event.letter` if the transform of one of `dependencies` sets `event.bad`.

    The trigger has its own queue on the bus, so valid events do not wait for it.
    """
    copies: list[dict[str, Any]] = [
        each | {"name": f"bad-{each['name']}", "filters": {"script": "return event.bad"}} for each in dependencies
    ]
    names = [each["name"] for each in copies]
    action = {
        "operation": "create",
        "source": {"resource": dead_letter("", origin)},
        "parameters": copied(names, "letter", "data", raw=True),
    }
    template = {"name": "rejected", "conditions": " || ".join(names), "k8s": action}
    sensor["spec"]["dependencies"] += copies
    sensor["spec"]["triggers"].append(
        {"atLeastOnce": True, "retryStrategy": LETTER_RETRIES, "rateLimit": REJECTION_RATE, "template": template}
    )
    return sensor


def delivery(dependency: str, letter: dict[str, Any], parameters: list[dict[str, Any]]) -> dict[str, Any]:
    """Return the delivery settings of a trigger.

    Args:
        letter: The result of :func:`dead_letter`.
        parameters: Trigger parameters that copy event data into the dead letter.
    """
    return {
        "atLeastOnce": True,
        "retryStrategy": RETRIES,
        "rateLimit": RATE,
        "dlqTrigger": {
            "atLeastOnce": True,
            "retryStrategy": LETTER_RETRIES,
            "template": {
                "name": f"undelivered-{letter['data']['template']}",
                "conditions": dependency,
                "k8s": {"operation": "create", "source": {"resource": letter}, "parameters": parameters},
            },
        },
    }


def dead_letter(template: str, origin: str, **data: str) -> dict[str, Any]:
    """Return the ConfigMap that records an event whose run could not be created.

    A ConfigMap is not subject to the quotas and admission webhooks that apply to Workflows.

    Args:
        template: Name of the requested WorkflowTemplate.
        origin: Source of the event, such as "webhook".
        data: Additional fields. See :class:`steps.runbooks.reap.dead_letters.DeadLetter`.
    """
    return {
        "apiVersion": "v1",
        "kind": "ConfigMap",
        "metadata": {"generateName": "undelivered-", "labels": {LABEL: origin}},
        "data": {"template": template, **data},
    }
