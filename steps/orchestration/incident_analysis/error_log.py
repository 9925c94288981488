"""Parses the error log of mysqld."""

import re
from collections.abc import Iterator
from dataclasses import dataclass
from datetime import datetime

from steps.clients.kube.pods import name_of
from steps.core.documents import lookup
from steps.core.timestamps import parse_time
from steps.orchestration.incident_analysis.evidence import SERVER, Evidence

_TIME = r"\d{4}-\d\d-\d\dT[\d:.]+(?:Z|[+-]\d\d:\d\d)"
_LINE = re.compile(rf"({_TIME}) +\d+ \[(\w+)\] \[([\w-]+)\] \[\w+\] (.*)")
_SIGNAL = re.compile(rf"(?:({_TIME})|\d\d:\d\d:\d\d) UTC - (mysqld got signal \d+)")
_PLUGIN = re.compile(r"Plugin \w+ reported: '(.*)'")
_ADDRESS = re.compile(r"(?<![\w.-])([\w.-]+):3306\b")


@dataclass(frozen=True)
class Line:
    """One message in a server's error log.

    Attributes:
        level: `system`, `error`, `warning` or `note`.
        text: The message without the prefix of the plugin that reported it.
    """

    at: datetime
    pod: str
    level: str
    code: str
    text: str

    def __str__(self) -> str:
        return f"{self.at:%H:%M:%S} log of {self.pod}: {self.text}"


def parse(pod: str, log: str) -> Iterator[Line]:
    """Yield the messages of a log. A crash dump yields only its first line, without the backtrace and the query."""
    at = None
    for text in log.splitlines():
        if (found := _LINE.match(text)) and (at := parse_time(found[1])):
            plugin = _PLUGIN.fullmatch(found[4])
            yield Line(at, pod, found[2].lower(), found[3], plugin[1] if plugin else found[4])
        # Older MySQL versions log a crash without a date, so fall back to the timestamp of the previous line.
        elif (found := _SIGNAL.match(text)) and (crashed := parse_time(found[1]) or at):
            yield Line(max(crashed, at or crashed), pod, "error", "", found[2])


def crash_dump(log: str) -> str:
    """Return the crash dump at the end of a log, or an empty string. It can contain the text of a query."""
    found = _SIGNAL.search(log)
    return log[found.start() :] if found else ""


def server_lines(evidence: Evidence) -> list[Line]:
    """Return the log messages of all servers, sorted by time and without duplicates. Pod names replace addresses."""
    logs = [(run.pod, text) for run, text in sorted(evidence.logs.items()) if run.container == SERVER]
    logs += [*evidence.error_logs.items(), *(evidence.first.error_logs.items() if evidence.first else ())]
    lines: dict[tuple[datetime, str, str], Line] = {}
    for pod, text in logs:
        for line in parse(pod, text):
            lines.setdefault((line.at, pod, line.code), line)
    pods = {lookup(pod, "status", "podIP"): name_of(pod) for pod in evidence.seen_servers}

    def pod_of(address: re.Match[str]) -> str:
        first = address[1].partition(".")[0]
        return pods.get(address[1]) or (first if first.rpartition("-")[0] == evidence.cluster else address[0])

    return [
        Line(line.at, line.pod, line.level, line.code, _ADDRESS.sub(pod_of, line.text))
        for _, line in sorted(lines.items())
    ]
