"""A notification, and its plain-text form."""

import re
from dataclasses import dataclass

PROBLEM, ATTENTION, RECOVERY, INFORMATION = "failure", "warning", "success", "info"
"""Levels of a message. The values are Apprise's notification types."""

MAX_FIELD = 1000
"""Maximum length of a field that comes from a run. It bounds the size of a stored message."""

_CONTROL = re.compile(r"\x1b\[[0-9;]*m|[\x00-\x1f\x7f-\x9f\u202a-\u202e\u2066-\u2069\ud800-\udfff]")


def one_line(text: object, limit: int = MAX_FIELD) -> str:
    """Remove line breaks and control characters from a text, so that it cannot forge another field of a message."""
    line = " ".join(_CONTROL.sub(" ", str(text)).split())
    return line if len(line) <= limit else f"{line[: limit - 3]}..."


@dataclass(frozen=True)
class Message:
    """One notification.

    Attributes:
        key: Identifier of the problem. The messages about a problem and about its recovery have the same key.
        title: The headline. It contains only fixed text and valid Kubernetes names, because notification services
            escape titles inconsistently.
        at: Time of the event. Delivery can be much later.
        run: URL of the run, or the command that shows it.
        report: URL of the report, or the command that downloads it.
        silent: Whether the message only resolves a PagerDuty incident and is not sent elsewhere. This is used when
            users get a separate message about the same event.
    """

    key: str
    level: str
    title: str
    what: str
    at: str
    namespace: str
    cluster: str = ""
    why: str = ""
    advice: str = ""
    run: str = ""
    report: str = ""
    silent: bool = False

    def fields(self, limit: int = MAX_FIELD) -> dict[str, str]:
        """Return the non-empty fields by label. Free-text fields are truncated to `limit` characters."""
        fields = {
            "Cluster": f"{one_line(self.cluster, 80)} (namespace {self.namespace})" if self.cluster else "",
            "Namespace": "" if self.cluster else self.namespace,
            "What": one_line(self.what, limit),
            "Why": one_line(self.why, limit),
            "Next": one_line(self.advice, limit),
            "Time": self.at,
            "Run": self.run,
            "Report": self.report,
        }
        return {label: value for label, value in fields.items() if value}

    def body(self, limit: int = MAX_FIELD) -> str:
        """Return the text below the title, with one line per field."""
        return "\n".join(f"{label}: {value}" for label, value in self.fields(limit).items())
