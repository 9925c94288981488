"""Sample webhook deliveries from GitHub."""

from typing import Any

from steps.core.parameters import Parameter

OURS = "dba/runbooks"
DELIVERY = "72d3162e-cc78-11e3-81ab-4c9367dc0958"


def dispatch(event_type: Any, payload: Any, repository: str = OURS) -> dict[str, Any]:
    """Return the repository_dispatch payload that GitHub sends to an App, without the fields that Tiphys ignores."""
    repository_fields = {"full_name": repository, "private": True, "topics": [], "license": None}
    values = {"action": event_type, "branch": "main", "client_payload": payload, "repository": repository_fields}
    return values | {"sender": {"id": 1}, "installation": {"id": 2, "node_id": "MDIz"}}


def good(parameter: Parameter) -> Any:
    assert parameter.enum or parameter.text
    return parameter.text.first[0] + parameter.text.last[-1] if parameter.text else parameter.enum[0]
