"""Retries, rate limits and dead letters for Sensor triggers.

Argo Events retries the creation of a run after every API error, even if a run of that name already exists. After the
last retry it calls the dead-letter trigger, which has no access to the error. The dead letter therefore records only
the request, and the `reap` step later checks whether the run exists.
"""

from __future__ import annotations

from typing import Any

from steps.runbooks.reap.dead_letters import LABEL

RETRIES = {"steps": 3, "duration": "500ms", "factor": 2}
"""Retry settings for creating a run.

There are only a few retries, because an event with a reused idempotency key fails on every attempt. While such an event
is being retried, later events for the same runbook have to wait.
"""

LETTER_RETRIES = {"steps": 10, "duration": "1s", "factor": 2}
"""Retry settings for writing a dead letter, the only record of an event whose run could not be created.

The retries continue for 9 to 17 minutes, to outlast an API server outage. If the Sensor stops during that time, the
event is redelivered.
"""

RATE = {"unit": "Second", "requestsPerUnit": 5}
"""Rate limit per trigger. Excess events wait on the event bus. After an idle period, a burst of eleven is allowed."""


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
