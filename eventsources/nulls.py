"""The EventSource filter that drops a request in which null could select the real change.

Argo Events removes null values before a Sensor's Lua script sees an event (``mapToTable`` in
``pkg/sensors/dependencies/transform.go``), so `"dry-run": null` would count as an omission. Only the EventSource can
distinguish them. It cannot mark an event, so a dropped request leaves no dead letter.
"""

import json
from collections.abc import Iterable

WEBHOOK_PARAMETERS = "body"
GITHUB_PARAMETERS = "body.client_payload"


def null_filter(field: str, parameters: Iterable[str]) -> dict[str, str]:
    """Return a filter that passes null only for `parameters` other than dry-run, of which any other name may be a typo.

    Args:
        field: The part of the event that has the parameters. If it is not an object, the Sensor rejects the event.
    """
    nullable = json.dumps(sorted(set(parameters) - {"dry-run"}))
    return {"expression": f"type({field}) != 'map' || all(keys({field}), {field}[#] != nil || # in {nullable})"}


def nullable_parameters(event_filter: object, field: str) -> list[str] | None:
    """Return the parameters for which a result of `null_filter` passes null, or None for any other filter."""
    expression = event_filter.get("expression") if isinstance(event_filter, dict) else None
    try:
        parameters = list(json.loads(str(expression).rpartition("# in ")[2].removesuffix(")")))
        return parameters if event_filter == null_filter(field, parameters) else None
    except ValueError, TypeError:
        return None
