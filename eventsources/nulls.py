"""The EventSource filters that drop a request in which a parameter is null.

Argo Events removes null values before a Sensor's Lua script sees an event (``mapToTable`` in
``pkg/sensors/dependencies/transform.go``), so `"dry-run": null` would select the default, which is the real change.
Only the EventSource can tell null from an omission. It cannot mark an event, so the request leaves no dead letter.
"""

from __future__ import annotations


def _without_nulls(parameters: str) -> dict[str, str]:
    # A value that is not an object passes, so that the Sensor rejects it with a reason.
    return {"expression": f"type({parameters}) != 'map' || nil not in values({parameters})"}


WEBHOOK_FILTER = _without_nulls("body")
GITHUB_FILTER = _without_nulls("body.client_payload")
