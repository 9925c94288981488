"""Lets a scratch server of the new series judge a cluster's definitions, because that upgrade cannot be undone."""

from __future__ import annotations

import tempfile
from dataclasses import replace
from pathlib import Path

from mysql.connector import errorcode

from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.missing import MissingObject
from steps.backups.restoring.primary import find_primary
from steps.cluster.model.client import Kube
from steps.cluster.model.version_path import Finding, Version
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import counted
from steps.migration.rehearsal import dump_definitions, imitate_cluster, load_definitions, scratch_server
from steps.migration.source import Schemas, SourceServer, repeat_after_ddl
from steps.runbooks.upgrade_cluster.plan import Plan

FINDING = "definition"
_PARTS_OF_TABLES = ("table", "column", "index")
_MOST_FINDINGS = 20


def unrehearsed(plan: Plan, reason: str) -> Plan:
    note = f"whether {plan.path.target} accepts each table, view and stored program was not checked, because {reason}"
    log("warning-given", message=note)
    return replace(plan, warnings=(*plan.warnings, note))


def rehearsed(kube: Kube, plan: Plan, workflow: str, *, is_accepted: bool) -> Plan:
    """Return the plan with the findings of a rehearsal, or with a note if none was possible."""
    version = plan.path.target
    try:
        tried, rejected = _rehearse(kube, plan.cluster, workflow, version)
    except StepError as error:
        return unrehearsed(plan, f"the rehearsal on a scratch server failed: {error}")
    findings = sorted((_finding(each, version) for each in rejected), key=lambda each: not each.stops)[:_MOST_FINDINGS]
    refusals = [str(each) for each in findings if each.stops and not is_accepted]
    note = f"a scratch server of {version} has tried {counted(tried, 'definition')}, and rejected {len(rejected)}"
    return replace(
        plan,
        findings=(*plan.findings, *findings),
        refusals=(*plan.refusals, *refusals),
        warnings=(*plan.warnings, note),
    )


def _rehearse(kube: Kube, cluster: str, workflow: str, version: Version) -> tuple[int, list[MissingObject]]:
    """Return the number of definitions, and those that were rejected."""
    primary = find_primary(kube, cluster)
    source = SourceServer("", primary.host, primary.port, primary.credentials)
    with tempfile.TemporaryDirectory() as folder:
        dump = FolderSource(Path(folder))
        plan, inventory = repeat_after_ddl(lambda: dump_definitions(source, Schemas(), dump, kube.namespace))
        with scratch_server(kube, cluster, workflow, str(version), "upgrade") as scratch:
            imitate_cluster(scratch, primary, source)
            return len(inventory.definitions), load_definitions(scratch, dump, plan, cluster)


def _finding(rejected: MissingObject, version: Version) -> Finding:
    """Refuse what a server checks when it upgrades its data dictionary (sql/dd/impl/upgrade/server.cc)."""
    seen = f"{version} rejects {rejected} ({' '.join(rejected.reason.split()).rstrip('.')})"
    if rejected.kind in _PARTS_OF_TABLES or rejected.error_number == errorcode.ER_PARSE_ERROR:
        return Finding(FINDING, seen, "an upgraded server may fail to start, so change or drop it first")
    return Finding(FINDING, seen, "it may not work after the upgrade", stops=False)
