"""The output `critical-findings`, which lets notifications list the findings without reading the report."""

from __future__ import annotations

import json
from collections import Counter
from collections.abc import Sequence

from steps.cluster.health.finding import CRITICAL, Finding

MAX_BYTES = 32_000
"""Size limit of the output. It is small because Argo stores the output three times in the Workflow object."""

_TEXT_LIMITS = (400, 150, 50)


def critical_findings(problems: Sequence[tuple[str, Finding]]) -> str:
    """Return the critical findings as a JSON list of at most `MAX_BYTES` bytes.

    If the list is too long, the texts are shortened first. If that is not enough, findings are dropped, starting with
    the clusters that have the most findings.

    Args:
        problems: Pairs of a cluster name and a finding of any severity.
    """
    counts, ranked = Counter[str](), []
    for cluster, finding in problems:
        if finding.severity == CRITICAL:
            counts[cluster] += 1
            ranked.append((counts[cluster], cluster, finding))
    ranked.sort(key=lambda item: item[0])
    for limit in _TEXT_LIMITS:
        entries = [_entry(cluster, finding, limit) for _, cluster, finding in ranked]
        if _size(entries) <= MAX_BYTES:
            break
    while _size(entries) > MAX_BYTES:
        entries.pop()
    return f"[{','.join(entries)}]"


def _entry(cluster: str, finding: Finding, limit: int) -> str:
    texts = {"seen": finding.seen, "means": finding.means, "run": finding.run}
    shortened = {key: text if len(text) <= limit else f"{text[: limit - 3]}..." for key, text in texts.items()}
    return json.dumps({"cluster": cluster, "check": finding.check, **shortened}, separators=(",", ":"))


def _size(entries: Sequence[str]) -> int:
    return sum(len(entry) + 1 for entry in entries) + 1
