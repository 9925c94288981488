"""The incident-report step, which collects evidence about a cluster's failure and writes a report."""

import json
import os
from collections.abc import Sequence
from contextlib import suppress
from dataclasses import dataclass, replace
from datetime import UTC, datetime, timedelta
from pathlib import Path
from typing import Any

import click

from steps.backups.sealed_report import SEALED, SEALED_HELP, how_to_open, must_seal, seal_files
from steps.clients.s3.run_folder import run_folder
from steps.cluster.health.finding import CRITICAL, OK, Finding, unknown
from steps.cluster.health.stalls import findings, routers
from steps.cluster.health.stalls.screen import screen
from steps.cluster.model import client
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.operator import own_pods
from steps.cluster.model.policy.auto_repair import RepairPolicy
from steps.cluster.model.policy.declared import with_declared
from steps.cluster.state.waiting import FAILOVER_SECONDS
from steps.core import advice
from steps.core.declare import TargetOptions, artifact, option_field, parameter, step
from steps.core.documents import lookup
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.outputs import outputs_folder
from steps.core.parameters import NAMESPACE_NAME, Text
from steps.core.parameters.spelling import duration_seconds
from steps.core.text import sentence
from steps.orchestration.diagnosis.diagnose import Diagnosis
from steps.orchestration.incident_analysis import present, report
from steps.orchestration.incident_analysis.cause import Cause, diagnose
from steps.orchestration.incident_analysis.collect import Collector
from steps.orchestration.incident_analysis.evidence import Evidence
from steps.orchestration.incident_analysis.redact import Redactor, inline_secrets
from steps.orchestration.incident_analysis.signs import Kind

HTML, JSON, ARCHIVE = "report.html", "report.json", "report.tar.gz"
PERIOD = Text("a duration such as 30m or 12h", "0-9smhd", 12, first="1-9", last="smhd", form="duration")
LONGEST_PERIOD = timedelta(days=365)
REASON_LENGTH = 1024

_KINDS = {
    **dict.fromkeys(findings.STALLS, Kind.STALLED),
    routers.FULL: Kind.ROUTER_FULL,
    routers.BLOCKED: Kind.HOST_BLOCKED,
}


@dataclass(frozen=True)
class IncidentReportOutputs:
    cause: str = parameter(f"Likely cause: {', '.join(Kind)}.", is_global=True)
    summary: str = parameter("What happened, and the state of the group now.", is_global=True)
    advice: str = parameter("What to do next.", is_global=True)
    health: str = parameter("Health of the cluster now: ok, warning or critical.", is_global=True)
    primary: str = parameter("Pod name of the primary now. Empty if there is none.", is_global=True)
    report: str = parameter("Path of the HTML report in the bucket.", is_global=True)
    html: Path = artifact("HTML report.", HTML)
    json: Path = artifact("JSON report.", JSON)
    archive: Path | None = artifact("Logs and objects for a support case.", ARCHIVE)
    sealed: Path | None = artifact(SEALED_HELP, SEALED)
    auto_repair: str = parameter("`requested` if the cluster asks for automatic repairs.", is_global=True, default="")


def _without_passwords(context: click.Context, option: click.Parameter, reason: str | None) -> str:
    """Redact `--reason` during option parsing, because a step logs its options as soon as it starts."""
    return Redactor().text(reason or "")


@dataclass(frozen=True, kw_only=True)
class IncidentReportOptions(TargetOptions):
    reason: str = option_field(
        default="", callback=_without_passwords, help="Why the report was started. Shown in the report."
    )
    since: str = option_field(type=PERIOD, default="1h", help="How far to look back, such as 30m or 12h.")
    wait_seconds: int = option_field(
        type=click.IntRange(0, 120),
        default=int(FAILOVER_SECONDS),
        help="If the group has no primary, how long to wait for one after collecting the evidence.",
    )
    operator_namespace: str = option_field(
        type=NAMESPACE_NAME,
        default=own_pods.DEFAULT_NAMESPACE,
        help="Namespace of the MySQL operator, whose log is read if that is allowed.",
    )


@step("incident-report")
def incident_report(options: IncidentReportOptions) -> IncidentReportOutputs:
    """Collect the evidence of a failure, and report its likely cause, a timeline and the current health.

    This step is read-only. It succeeds whenever it has written the report, whatever the state of the cluster.
    """
    cluster = options.cluster
    seconds = min(duration_seconds(options.since) or 0, LONGEST_PERIOD.total_seconds())
    start = datetime.now(UTC) - timedelta(seconds=seconds)
    kube = client.connect(options.namespace)
    handle = ClusterHandle(kube, cluster)
    collector = Collector(handle, options.operator_namespace)
    evidence = collector.collect(start)
    has_events = any(lookup(event, "involvedObject", "kind") == "InnoDBCluster" for event in evidence.events)
    if evidence.is_deleted and not evidence.servers and not has_events:
        # The cluster name is probably misspelled, so raise the error that lists the existing clusters.
        kube.cluster(cluster)
    log("evidence-collected", logs=len(evidence.logs), events=len(evidence.events), members=len(evidence.members))
    if options.wait_seconds and collector.credentials and present.needs_primary(evidence):
        present.wait_for_primary(handle.with_credentials(collector.credentials), options.wait_seconds)
        evidence = collector.collect(start).after(evidence)
    if evidence.is_state_unknown:
        findings, diagnosis = [unknown("health", "no server's certificate could be verified")], Diagnosis()
    else:
        findings, diagnosis = present.check_and_advise(handle, collector.credentials)

    objects = [evidence.resource or {}, *evidence.seen_servers, *evidence.routers]
    redactor = Redactor(collector.secrets | inline_secrets(objects))
    run = os.environ.get("TIPHYS_WORKFLOW", "")
    reason = redactor.text(options.reason or "")[:REASON_LENGTH]
    cause = with_stall(_diagnose(evidence), diagnosis.causes)
    document = report.document(evidence, cause, findings, reason, run, redactor, diagnosis.advice)
    document["sessions"] = redactor.data(screen(diagnosis.activity)) if diagnosis.activity else []
    entries = diagnosis.next(cluster, findings)
    if not entries and document["health"] != OK:
        entries = [advice.manual(document["advice"], document["summary"])]
    advice.offer(*(replace(each, reason=redactor.text(each.reason)) for each in entries))
    for gap in document["not_collected"]:
        log("evidence-missing", **gap)
    folder = outputs_folder()
    pages = _write_pages(document, entries[:1])
    archive = folder / ARCHIVE
    report.write_archive(archive, evidence, redactor, pages)
    sealed = None
    if must_seal():
        sealed = seal_files([*pages, archive])
        _write_pages(report.without_logs(document), entries[:1], how_to_open(options.namespace))
    return IncidentReportOutputs(
        cause=document["cause"],
        summary=document["summary"],
        advice=document["advice"],
        health=document["health"],
        primary=document["primary"],
        report=f"{run_folder() or folder}/{HTML}",
        html=folder / HTML,
        json=folder / JSON,
        archive=archive if archive.exists() else None,
        sealed=sealed,
        auto_repair="requested" if _wants_repair(handle) else "",
    )


def _write_pages(document: dict[str, Any], advised: Sequence[advice.Advice], sealed_note: str = "") -> list[Path]:
    html, data = outputs_folder() / HTML, outputs_folder() / JSON
    html.write_text(report.render(document, advised, sealed_note), encoding="utf-8", errors="replace")
    data.write_text(json.dumps(document, indent=1) + "\n")
    return [html, data]


def _wants_repair(cluster: ClusterHandle) -> bool:
    with suppress(StepError):  # The report matters more, and the hourly check also starts the repair.
        return RepairPolicy.of(with_declared(cluster.kube, cluster.read())).is_requested
    return False


def _diagnose(evidence: Evidence) -> Cause:
    try:
        return diagnose(evidence)
    except Exception as error:
        # Write the report even if the analysis fails, because the evidence may be gone by the next run.
        return Cause(Kind.UNKNOWN, proof=(f"The analysis failed, which is a bug in Tiphys: {error!r}",))


def with_stall(cause: Cause, diagnosed: Sequence[Finding]) -> Cause:
    """Prefer a present stall to a failure that is over, and to the shortage of connections that it may have caused."""
    stalls = [each for each in diagnosed if each.check in _KINDS and each.severity == CRITICAL]
    if cause.kind is Kind.NONE:
        stalls += [each for each in diagnosed if each.check == findings.LOCK_WAITS and each not in stalls]
    if not stalls or not (cause.is_over or cause.kind is Kind.CONNECTIONS_FULL):
        return cause
    earlier = cause.earlier if cause.kind is Kind.NONE else (cause, *cause.earlier)
    return Cause(_KINDS[stalls[0].check], proof=tuple(sentence(each.seen) for each in stalls), earlier=earlier)
