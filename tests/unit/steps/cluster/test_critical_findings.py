"""Tests that the `critical-findings` output is valid JSON of bounded size and lists as many clusters as possible."""

import json

from steps.cluster.health.finding import CRITICAL, WARNING, Finding
from steps.orchestration.inspection.outputs import MAX_BYTES, critical_findings


def test_only_critical_findings_are_listed() -> None:
    lost = Finding("quorum", CRITICAL, 'only "a" is ONLINE', "writes fail", "start the servers")
    warning = Finding("disk", WARNING, "81% in use")
    assert critical_findings([("shop", warning)]) == "[]"
    assert json.loads(critical_findings([("shop", warning), ("orders", lost)])) == [
        {"cluster": "orders", "check": "quorum", "seen": lost.seen, "means": lost.means, "run": lost.run}
    ]


def test_texts_are_shortened_before_findings_are_dropped() -> None:
    long = Finding("pods", CRITICAL, "x" * 5000, "y" * 5000, "z" * 5000)
    text = critical_findings([(f"db{number}", long) for number in range(100)])
    assert len(text.encode()) <= MAX_BYTES
    assert [entry["seen"][-4:] for entry in json.loads(text)] == ["x..."] * 100


def test_cluster_with_many_findings_does_not_displace_the_others() -> None:
    finding = Finding("pods", CRITICAL, "é" * 500, "m", "r")
    text = critical_findings([("noisy", finding)] * 1000 + [("quiet", finding)])
    assert len(text.encode()) <= MAX_BYTES
    assert {entry["cluster"] for entry in json.loads(text)} == {"noisy", "quiet"}
