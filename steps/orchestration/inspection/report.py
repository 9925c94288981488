"""The check-cluster report in JSON, HTML and JUnit XML."""

from collections import Counter
from collections.abc import Sequence
from dataclasses import asdict
from datetime import UTC, datetime
from importlib.metadata import version
from pathlib import Path
from typing import Any

from steps.clients.kube.pods import name_of
from steps.cluster.health.finding import CRITICAL, OK, SEVERITIES, UNKNOWN, WARNING, Finding, health
from steps.cluster.state.facts.values import Server
from steps.core.report import page
from steps.core.report.junit import Suite
from steps.core.report.page import Tile
from steps.core.submission import form_link
from steps.core.text import counted
from steps.orchestration.inspection.examine import CheckedCluster
from steps.orchestration.inspection.metrics import gauges

MARKS = {OK: "✓", UNKNOWN: "?", WARNING: "!", CRITICAL: "✕"}

Missing = Sequence[tuple[str, Finding]]
"""One (name, finding) pair for each cluster that is declared in the ConfigMap tiphys-clusters but does not exist."""


def _all_findings(examined: Sequence[CheckedCluster], missing: Missing) -> list[Finding]:
    return [finding for cluster in examined for finding in cluster.findings] + [finding for _, finding in missing]


def document(examined: Sequence[CheckedCluster], at: datetime, missing: Missing = ()) -> dict[str, Any]:
    """Return the report as a JSON-serializable dict."""
    return {
        "checked_at": at.isoformat(timespec="seconds"),
        "health": health(_all_findings(examined, missing)),
        "missing": [{"cluster": name, **finding.as_json()} for name, finding in missing],
        "clusters": [
            {
                "cluster": cluster.name,
                "health": cluster.health,
                "summary": cluster.inspection.facts.topology.summary(),
                "members": [asdict(member) for member in cluster.inspection.facts.topology.members],
                "servers": [described(server) for server in cluster.inspection.servers],
                "volumes": [asdict(volume) for volume in cluster.inspection.volumes],
                "findings": [finding.as_json() for finding in cluster.findings],
                "next": [each.as_json() for each in cluster.next],
                "metrics": [asdict(gauge) for gauge in gauges(cluster)],
            }
            for cluster in examined
        ],
    }


def described(server: Server) -> dict[str, Any]:
    """Return a server's state for the JSON report, omitting its hundreds of system variables."""
    until = server.certificate_until
    return {
        "pod": server.pod,
        "error": server.error,
        "connections": server.connections,
        "max_connections": int(server.settings.get("max_connections") or 0),
        "certificate_until": until.isoformat() if until else None,
        "clock_ahead_seconds": round(server.clock, 4),
        "clock_error_seconds": round(server.clock_error, 4),
        "applying_seconds": round(server.apply_seconds, 3),
        "stored_bytes": server.stored_bytes,
    }


def to_xml(examined: Sequence[CheckedCluster], at: datetime, seconds: float, missing: Missing = ()) -> bytes:
    """Return report.xml, with one test case per finding. Warnings and critical findings both count as failures."""
    suite = Suite("check-cluster", at.isoformat(timespec="seconds"), seconds)
    groups = [(cluster.name, cluster.findings) for cluster in examined]
    for name, findings in groups + [(name, [finding]) for name, finding in missing]:
        for number, finding in enumerate(findings, 1):
            is_problem = finding.severity in (WARNING, CRITICAL)
            message = f"{finding.severity}: {finding.seen}: {finding.means}. To do: {finding.run}" if is_problem else ""
            skipped = finding.seen if finding.severity == UNKNOWN else ""
            title = f"{name}: {number:02d} {finding.check}"
            suite.case(title, 0.0, message, type=finding.severity, skipped=skipped)
    return suite.to_xml()


def render(examined: Sequence[CheckedCluster], at: datetime, run: str, missing: Missing = ()) -> str:
    return page.render(Path(__file__).with_name("report.html.j2"), context(examined, at, run, missing))


def context(examined: Sequence[CheckedCluster], at: datetime, run: str, missing: Missing = ()) -> dict[str, Any]:
    worst = health(_all_findings(examined, missing))
    return {
        "verdict": worst.upper(),
        "mark": MARKS[worst],
        "sentence": sentence(examined, missing),
        "tiles": tiles(examined, missing),
        "missing": missing,
        "examined": sorted(examined, key=lambda cluster: -SEVERITIES.index(cluster.health)),
        "titles": {CRITICAL: "Critical", WARNING: "Warnings", UNKNOWN: "Not checked", OK: "Passed"},
        "order": (CRITICAL, WARNING, UNKNOWN),
        "marks": MARKS,
        "at": at.astimezone(UTC).strftime("%Y-%m-%d %H:%M:%S"),
        "run": run,
        "form_link": form_link,
        "program": version("tiphys"),
        "rows": {cluster.name: rows(cluster) for cluster in examined},
    }


def checked_names(examined: Sequence[CheckedCluster], missing: Missing) -> str:
    """List the clusters, including those of which only a mirror was checked."""
    return ", ".join(dict.fromkeys([*(cluster.name for cluster in examined), *(name for name, _ in missing)]))


def sentence(examined: Sequence[CheckedCluster], missing: Missing = ()) -> str:
    """Return a one-line summary of all findings."""
    if not examined and not missing:
        return "There are no clusters"
    findings = _all_findings(examined, missing)
    critical = [finding for finding in findings if finding.severity == CRITICAL]
    warnings = [finding for finding in findings if finding.severity == WARNING]
    if not critical and not warnings:
        return f"{checked_names(examined, missing)}: no problems found"
    parts = [f"{len(critical)} critical"] if critical else []
    parts += [counted(len(warnings), "warning")] if warnings else []
    checks = dict.fromkeys(finding.check for finding in [*critical, *warnings])
    return f"{' and '.join(parts)}: {', '.join(checks)}"


def tiles(examined: Sequence[CheckedCluster], missing: Missing = ()) -> list[Tile]:
    """Return the summary tiles for the top of the page."""
    facts = [cluster.inspection.facts for cluster in examined]
    online, expected = sum(f.topology.online for f in facts), sum(f.topology.expected for f in facts)
    ready, routers = sum(f.routers_ready for f in facts), sum(f.routers_wanted for f in facts)
    counts = Counter(finding.severity for finding in _all_findings(examined, missing))
    disks = [
        volume.disk_used
        for cluster in examined
        for volume in cluster.inspection.volumes
        if volume.disk_used is not None
    ]
    days = [
        s.certificate_days for cluster in examined for s in cluster.inspection.servers if s.certificate_days is not None
    ]
    return [
        Tile("Critical", str(counts[CRITICAL]), "fix now", "bad" if counts[CRITICAL] else "good"),
        Tile("Warnings", str(counts[WARNING]), "review soon", "" if counts[WARNING] else "good"),
        Tile("Passed", str(counts[OK]), f"{counts[UNKNOWN]} could not run" if counts[UNKNOWN] else "all checks ran"),
        Tile(
            "Members ONLINE",
            f"{online} of {expected}",
            f"{ready} of {routers} Routers ready",
            "" if online == expected else "bad",
        ),
        Tile("Fullest disk", f"{max(disks):.0%}" if disks else "?", "across all servers" if disks else "no data"),
        Tile("Certificates", f"{min(days):.0f} days" if days else "?", "until the first one expires"),
    ]


def rows(one: CheckedCluster) -> list[dict[str, str]]:
    """Return one table row for each server of a cluster."""
    topology, volumes = one.inspection.facts.topology, {volume.pod: volume for volume in one.inspection.volumes}
    nodes = {name_of(pod): str(pod["spec"].get("nodeName") or "") for pod in one.inspection.placement.servers}
    lines = []
    for server in one.inspection.servers:
        member, volume = topology.member_in_pod(server.pod), volumes.get(server.pod)
        queue, days = one.inspection.facts.queues.get(server.pod), server.certificate_days
        used = volume.disk_used if volume else None
        lines.append(
            {
                "pod": server.pod,
                "state": f"{member.state} {member.role}".strip() if member else "not in the group",
                "good": "yes" if member and member.is_online else "",
                "version": member.version if member else "?",
                "node": nodes.get(server.pod) or "?",
                "queue": str(queue.certifying + queue.applying) if queue else "?",
                "connections": "?" if server.error else f"{server.connections} of {server.settings['max_connections']}",
                "disk": "?" if used is None else f"{used:.0%}",
                "certificate": "?" if days is None else f"{days:.0f} days",
            }
        )
    return lines
