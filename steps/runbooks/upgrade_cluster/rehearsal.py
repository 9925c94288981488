"""Lets a scratch server of the new series judge a cluster's definitions, because that upgrade cannot be undone."""

import hashlib
import re
import tempfile
from dataclasses import replace
from pathlib import Path

from mysql.connector import errorcode

from steps.backups.comparison.inventory import Inventory
from steps.backups.dump_format.source import FolderSource
from steps.backups.loading.missing import MissingObject
from steps.backups.restoring.primary import find_primary
from steps.clients.mysql.version import Version
from steps.cluster.model.client import Kube
from steps.cluster.model.handle import ClusterHandle
from steps.cluster.model.policy import approved_plan
from steps.cluster.model.version_path import UpgradeFinding
from steps.core.errors import StepError
from steps.core.log import log
from steps.core.text import counted
from steps.migration.rehearsal import dump_definitions, imitate_cluster, load_definitions, scratch_server
from steps.migration.source import Schemas, SourceServer, repeat_after_ddl
from steps.runbooks.upgrade_cluster.plan import UpgradePlan

FINDING = "definition"
_PARTS_OF_TABLES = ("table", "column", "index")
_MOST_FINDINGS = 20


def unrehearsed(plan: UpgradePlan, reason: str) -> UpgradePlan:
    note = f"whether {plan.path.target} accepts each table, view and stored program was not checked, because {reason}"
    log("warning-given", message=note)
    return replace(plan, warnings=(*plan.warnings, note))


def rehearsed(kube: Kube, plan: UpgradePlan, workflow: str, *, is_accepted: bool) -> UpgradePlan:
    """Return the plan with the findings of a rehearsal, or with a refusal if none was possible."""
    try:
        with tempfile.TemporaryDirectory() as folder:
            return _rehearse(kube, plan, workflow, FolderSource(Path(folder)), is_accepted=is_accepted)
    except StepError as error:
        refusal = (
            f"this upgrade cannot be undone, and its rehearsal on a scratch server failed ({str(error).rstrip('.')}): "
            "remove that cause, or set rehearse=false to upgrade without one"
        )
        return replace(plan, refusals=(*plan.refusals, refusal))


def _rehearse(kube: Kube, plan: UpgradePlan, workflow: str, dump: FolderSource, *, is_accepted: bool) -> UpgradePlan:
    version = plan.path.target
    handle = ClusterHandle(kube, plan.cluster)
    primary = find_primary(handle)
    source = SourceServer("", primary.host, primary.port, primary.credentials)
    to_load, inventory = repeat_after_ddl(lambda: dump_definitions(source, Schemas(), dump, kube.namespace))
    tried = len(inventory.definitions)
    digest = _digest(inventory)
    if approved_plan.covers(digest):
        return replace(plan, warnings=(*plan.warnings, "no definition has changed since the approved rehearsal"))
    with scratch_server(handle, workflow, str(version), "upgrade") as scratch:
        imitate_cluster(scratch, primary, source)
        rejected = load_definitions(scratch, dump, to_load, plan.cluster)
    findings = sorted((_finding(each, version) for each in rejected), key=lambda each: not each.stops)[:_MOST_FINDINGS]
    refusals = [str(each) for each in findings if each.stops and not is_accepted]
    note = f"a scratch server of {version} has tried {counted(tried, 'definition')}, and rejected {len(rejected)}"
    return replace(
        plan,
        findings=(*plan.findings, *findings),
        refusals=(*plan.refusals, *refusals),
        warnings=(*plan.warnings, note),
        rehearsal=digest,
    )


def _digest(inventory: Inventory) -> str:
    """Identify the definitions. The counters of tables are left out, because every insert changes them."""
    text = re.sub(r" AUTO_INCREMENT=\d+", "", repr(inventory.definitions))
    return hashlib.sha256(text.encode()).hexdigest()


def _finding(rejected: MissingObject, version: Version) -> UpgradeFinding:
    """Refuse what a server checks when it upgrades its data dictionary (sql/dd/impl/upgrade/server.cc)."""
    seen = f"{version} rejects {rejected} ({' '.join(rejected.reason.split()).rstrip('.')})"
    if rejected.kind in _PARTS_OF_TABLES or rejected.error_number == errorcode.ER_PARSE_ERROR:
        return UpgradeFinding(FINDING, seen, "an upgraded server may fail to start, so change or drop it first")
    return UpgradeFinding(FINDING, seen, "it may not work after the upgrade", stops=False)
