"""Builds the report's data, its HTML page and the support archive, and removes secrets from all three."""

import io
import json
import tarfile
from collections.abc import Iterator, Sequence
from dataclasses import asdict
from datetime import timedelta
from importlib.metadata import version
from pathlib import Path
from typing import Any

from steps.clients.kube.api import Object
from steps.clients.kube.pods import name_of
from steps.clients.mysql.gtid import GtidSet
from steps.cluster.health.finding import CRITICAL, OK, SEVERITIES, WARNING, Finding
from steps.core.advice import Advice
from steps.core.documents import lookup
from steps.core.report import page
from steps.core.report.page import Tile
from steps.core.submission import form_link
from steps.orchestration.incident_analysis import error_log, present, timeline, wording
from steps.orchestration.incident_analysis.cause import Cause
from steps.orchestration.incident_analysis.evidence import SERVER, Evidence, Gap, container_statuses
from steps.orchestration.incident_analysis.redact import Redactor
from steps.orchestration.incident_analysis.signs import Kind

MAX_ROWS, MOST_DUMP_LINES = 400, 80
LEAD = timedelta(seconds=10)
"""The report's timeline starts this long before the incident. Earlier rows are collapsed."""
MARKS = {OK: "✓", WARNING: "!", CRITICAL: "✕", "unknown": "?"}
WRITES = (
    "This report cannot tell whether a write was lost. GTID sets show only what the servers have now. To find out, "
    "compare the application's acknowledged writes with the database."
)
SHARING = (
    "Known passwords and text that looks like one were removed. Logs can still contain queries, row values, account "
    "names and addresses. Review the files before you share them."
)


def document(
    evidence: Evidence,
    cause: Cause,
    findings: Sequence[Finding],
    reason: str,
    run: str,
    redactor: Redactor,
    advised: Sequence[Advice] = (),
) -> dict[str, Any]:
    """Return the contents of report.json, without secrets."""
    now = evidence.at
    start = min(evidence.since, cause.at - LEAD) if cause.at else evidence.since
    texts = {
        "reason": reason,
        "headline": wording.headline(cause, evidence),
        "state": wording.state_now(cause, evidence),
        "summary": wording.summary(cause, evidence),
        "advice": wording.advice(cause, evidence, advised),
        "evidence": cause.proof,
        "other_incidents": [wording.headline(each, evidence) for each in cause.earlier],
        "crash_dumps": [
            {"pod": container.pod, "text": dump}
            for container, text in sorted(evidence.logs.items())
            if container.container == SERVER and container.pod in cause.pods and (dump := error_log.crash_dump(text))
        ],
        "members": _members(evidence),
        "members_at_first": _members(evidence.first) if evidence.first else [],
        "findings": [each.as_json() for each in sorted(findings, key=lambda each: -SEVERITIES.index(each.severity))],
        "not_collected": [asdict(gap) for gap in (*evidence.gaps, *_expired(evidence, cause))],
    }
    rows = [
        {
            "at": row.at.isoformat(timespec="milliseconds"),
            "until": row.until.isoformat(timespec="milliseconds") if row.until else None,
            "origin": row.origin,
            "subjects": row.subjects,
            "text": redactor.text(row.text),
            "tone": row.tone,
            "count": row.count,
            "before_incident": bool(cause.at and row.at < cause.at - LEAD),
        }
        for row in timeline.build(evidence, start)
    ]
    return {
        "cluster": evidence.cluster,
        "namespace": evidence.namespace,
        "run": run,
        "at": now.isoformat(timespec="seconds"),
        "first_at": (evidence.first or evidence).at.isoformat(timespec="seconds"),
        "since": evidence.since.isoformat(timespec="seconds"),
        "cause": cause.kind.value,
        "cause_at": cause.at.isoformat(timespec="seconds") if cause.at else None,
        "cause_age": wording.age(cause.at, now) if cause.at else None,
        "pods": cause.pods,
        "is_over": cause.is_over,
        "health": present.overall(findings, evidence),
        "primary": ",".join(evidence.primaries),
        "is_state_unknown": evidence.is_state_unknown,
        "online": len(evidence.online),
        "expected": len(evidence.expected_pods),
        "writes": WRITES,
        **redactor.data(texts),
        "timeline": rows,
    }


def without_logs(report: dict[str, Any]) -> dict[str, Any]:
    """Return the report data without the parts that quote logs, statements or errors, which can have row values."""
    public: dict[str, Any] = report | {part: [] for part in ("evidence", "crash_dumps", "timeline", "sessions")}
    for part in ("members", "members_at_first"):
        public[part] = [member | {"errors": []} for member in report[part]]
    return public


def _expired(evidence: Evidence, cause: Cause) -> Iterator[Gap]:
    """Yield a `Gap` (missing evidence) for Events and logs that Kubernetes discarded before they were collected."""
    if evidence.at - evidence.since > timedelta(minutes=65):
        yield Gap("Older Events", "By default, Kubernetes keeps Events for one hour.")
    uids = {run.uid for run in evidence.logs}
    for pod in evidence.servers:
        name = name_of(pod)
        if any(status["name"] == SERVER and status.get("restartCount", 0) > 1 for status in container_statuses(pod)):
            reason = "Kubernetes keeps only the log and the exit code of the last restart."
            yield Gap(f"Earlier restarts of {name}", reason, "Look for older lines in your log store.")
    deleted = (cause.effect or cause.kind) in (Kind.POD_DELETED, Kind.EVICTED)
    for name in cause.pods if deleted else ():
        old = [pod for pod in evidence.seen_servers if name_of(pod) == name and "deletionTimestamp" in pod["metadata"]]
        if not any(pod["metadata"].get("uid") in uids for pod in old):
            yield Gap(f"Log of the deleted pod {name}", "It was deleted with the pod.", "Look in your log store.")


def _members(evidence: Evidence) -> list[dict[str, Any]]:
    pods = {name_of(pod): pod for pod in evidence.servers}
    executed = {pod: GtidSet.parse(member.executed) for pod, member in evidence.members.items()}
    everything = GtidSet()
    for gtids in executed.values():
        everything = everything.union(gtids)
    views, rows = evidence.topology.views, []
    for name in sorted({*evidence.expected_pods, *pods}):
        member, pod = evidence.members.get(name), pods.get(name, {})
        seen = sorted(views[name].members, key=lambda each: each.pod) if member else []
        rows.append(
            {
                "pod": name,
                "node": lookup(pod, "spec", "nodeName") or "",
                "restarts": sum(
                    each.get("restartCount", 0) for each in container_statuses(pod) if each["name"] == SERVER
                ),
                "state": member.state if member else "not verified" if name in evidence.unverified else "no response",
                "writable": bool(member and member.view.writable),
                "view": [f"{each.name or name} {each.state} {each.role}".strip() for each in seen],
                "gtid_executed": member.executed if member else None,
                "gtid_received": member.received if member else None,
                "lacks": len(everything - executed[name]) if member else None,
                "errors": list(member.errors) if member else [],
            }
        )
    return rows


def render(report: dict[str, Any], advised: Sequence[Advice] = (), sealed_note: str = "") -> str:
    """Render the HTML page from the report data that `document` returns."""
    is_quiet = report["cause"] in (Kind.NONE, Kind.OWN_RUN, Kind.PRIMARY_SWITCHED)
    tone = WARNING if report["health"] == OK and not is_quiet else report["health"]
    when = f"{report['cause_at'][11:19]} UTC, {report['cause_age']} before this report" if report["cause_at"] else ""
    online = f"{report['online']} of {report['expected']} members ONLINE"
    primary = report["primary"] or "none"
    if report.get("is_state_unknown"):
        primary, online = "unknown", "no server could be verified"
    tiles = [
        Tile("Likely cause", report["cause"], when),
        Tile("Primary now", primary, online, "" if report["primary"] else "bad"),
        Tile(
            "Health now",
            report["health"],
            f"at {report['at'][11:19]} UTC",
            {OK: "good", CRITICAL: "bad"}.get(report["health"], ""),
        ),
    ]
    notable = [row for row in report["timeline"] if row["tone"] != timeline.ROUTINE]
    during = [row for row in notable if not row["before_incident"]]
    context = {
        "verdict": tone.upper(),
        "mark": MARKS[tone],
        "sentence": report["headline"],
        "tiles": tiles,
        "form_link": form_link,
        "program": version("tiphys"),
        "r": report,
        "advised": advised,
        # If there are too many rows, keep the first and the last ones and omit the middle.
        "during": during if len(during) <= MAX_ROWS else during[: MAX_ROWS // 2] + during[-MAX_ROWS // 2 :],
        "omitted": max(0, len(during) - MAX_ROWS),
        "before": [row for row in notable if row["before_incident"]][-MAX_ROWS:],
        "routine": [row for row in report["timeline"] if row["tone"] == timeline.ROUTINE][-MAX_ROWS:],
        "dump_lines": MOST_DUMP_LINES,
        "marks": MARKS,
        "sharing": SHARING,
        "sealed_note": sealed_note,
    }
    return page.render(Path(__file__).with_name("report.html.j2"), context)


def write_archive(path: Path, evidence: Evidence, redactor: Redactor, reports: Sequence[Path]) -> None:
    """Write the archive to attach to a support case. The files in `reports` must already be redacted."""
    folder = f"{evidence.cluster}-{evidence.at:%Y%m%dT%H%M%SZ}"
    files = {report.name: report.read_text(encoding="utf-8") for report in reports}
    files["README.txt"] = f"{SHARING}\n\n{WRITES}\n"
    files |= _snapshot(evidence, redactor, "")
    if evidence.first:
        files |= _snapshot(evidence.first, redactor, "first/")
    for run, text in evidence.logs.items():
        files[f"logs/{run.pod}.{run.uid[:8]}/{run.container}.{run.number}.log"] = redactor.text(text)
    if evidence.operator_log:
        files["logs/operator.log"] = redactor.text(evidence.operator_log)
    with tarfile.open(path, "w:gz") as archive:
        for name, text in sorted(files.items()):
            data = text.encode(errors="replace")
            entry = tarfile.TarInfo(f"{folder}/{name}")
            entry.size = len(data)
            entry.mtime = int(evidence.at.timestamp())
            archive.addfile(entry, io.BytesIO(data))


def _snapshot(evidence: Evidence, redactor: Redactor, prefix: str) -> dict[str, str]:
    objects: dict[str, Sequence[Object]] = {
        "innodbcluster": [evidence.resource] if evidence.resource else [],
        "pods": [*evidence.servers, *evidence.routers],
        "claims": evidence.claims,
        "nodes": evidence.nodes,
        "events": evidence.events,
        "runs": evidence.runs or [],
    }
    files = {
        f"{prefix}objects/{name}.json": json.dumps([redactor.manifest(item) for item in items], indent=1) + "\n"
        for name, items in objects.items()
    }
    for pod, member in evidence.members.items():
        files[f"{prefix}members/{pod}.json"] = json.dumps(redactor.data(asdict(member)), indent=1) + "\n"
    for pod, text in evidence.error_logs.items():
        files[f"{prefix}members/{pod}.error_log.txt"] = redactor.text(text)
    return files
