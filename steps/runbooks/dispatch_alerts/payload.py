"""Parses the list of firing alerts that sensors/alerts.lua makes from a webhook payload."""

import re
from collections.abc import Sequence
from dataclasses import dataclass
from datetime import datetime
from urllib.parse import unquote

from steps.core.errors import BadParameters
from steps.orchestration.incidents.start import parse_event_time

FORMAT = "NAMESPACE,POD,STATEFULSET,ALERT,START,COUNT"


@dataclass(frozen=True)
class Alert:
    """The firing alerts that have the same name and target.

    Attributes:
        name: The label `alertname`. It is untrusted text.
        started: The latest `startsAt`, or None if it is not a valid time.
    """

    namespace: str
    pod: str
    statefulset: str
    name: str
    started: datetime | None
    count: int = 1


def parse_alerts(text: str) -> list[Alert]:
    """Parse entries in `FORMAT` that are separated by semicolons. The fields are percent-encoded.

    Raises:
        BadParameters: An entry is malformed.
    """
    alerts = []
    for entry in filter(None, text.split(";")):
        fields = [unquote(field) for field in entry.split(",")]
        if len(fields) != 6 or not re.fullmatch("[0-9]{1,9}", fields[5]):
            raise BadParameters(
                f"The entry {entry!r:.100} is not in the form {FORMAT}. To send alerts, use the webhook /alertmanager."
            )
        namespace, pod, statefulset, name, started, count = fields
        alerts.append(Alert(namespace, pod, statefulset, name, parse_event_time(started), int(count)))
    return alerts


def describe(alerts: Sequence[Alert]) -> str:
    """Summarize the alerts in one sentence that lists up to three alert names.

    The sentence contains nothing that Argo or Kubernetes would expand as a variable.
    """
    names = list(dict.fromkeys(_plain(alert.name) or "without a name" for alert in alerts))
    total = sum(alert.count for alert in alerts)
    if total == 1:
        return f"Alert {names[0]} is firing for {_plain(alerts[0].statefulset or alerts[0].pod)}."
    others = f" and {len(names) - 3} other names" if len(names) > 3 else ""
    return f"{total} alerts are firing: {', '.join(names[:3])}{others}."


def _plain(text: str) -> str:
    return " ".join(re.sub(r"[^\w.,:/%()+-]", " ", text).split())[:80]
