"""The operator's record of its attempts to add a new pod's server, or to remove a deleted pod's server.

kopf, the operator's framework, keeps that record in an annotation until an attempt has succeeded. It reads the record
again whenever the pod changes (`HandlerState` in kopf 1.43).
"""

import json
from collections.abc import Mapping
from dataclasses import dataclass
from datetime import UTC, datetime
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.metadata import Meta
from steps.clients.kube.pods import is_terminating
from steps.core.timestamps import require_time

CREATION_ANNOTATION = "kopf.zalando.org/on_pod_create"
DELETION_ANNOTATION = "kopf.zalando.org/on_pod_delete"

_NEXT_ATTEMPT = "delayed"


@dataclass(frozen=True)
class HandlerRecord:
    """An annotation with its fields. `next_attempt` is None if the operator does not wait."""

    annotation: str
    fields: Mapping[str, Any]
    next_attempt: datetime | None

    @classmethod
    def of(cls, pod: Object) -> HandlerRecord | None:
        """Return a pod's record, or None if it has none in a known format."""
        annotation = DELETION_ANNOTATION if is_terminating(pod) else CREATION_ANNOTATION
        try:
            fields = json.loads(Meta(pod).annotations[annotation])
            text = fields.get(_NEXT_ATTEMPT)
            return cls(annotation, fields, require_time(text) if text else None)
        except KeyError, ValueError, TypeError, AttributeError:
            return None

    @property
    def is_finished(self) -> bool:
        return bool(self.fields.get("success") or self.fields.get("failure"))

    @property
    def is_postponed(self) -> bool:
        is_in_future = self.next_attempt is not None and self.next_attempt > datetime.now(UTC)
        return is_in_future and not self.is_finished

    @property
    def is_due(self) -> bool:
        """Whether the operator is making an attempt now, or would be if it were running."""
        return not (self.is_finished or self.is_postponed)

    def without_delay(self) -> str:
        """Return the annotation's value with which the next attempt is due."""
        return json.dumps({key: value for key, value in self.fields.items() if key != _NEXT_ATTEMPT})
