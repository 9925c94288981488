"""Tests that the steps' Roles allow their Kubernetes requests. The local platform does not enforce RBAC."""

import ast
import functools
from collections.abc import Iterator
from pathlib import Path

import pytest

from steps.backups.scratch import cluster as scratch_cluster
from steps.backups.scratch.cluster import create_or_resume
from steps.clients.kube.api import CLUSTER_WIDE
from steps.cluster.model.client import RESOURCES, Kube
from steps.cluster.model.spec.innodbcluster import ClusterRequest, new_cluster
from steps.core.runbook import BACKUP, REPAIR, declarations, runbook_modules
from steps.runbooks.reap.step import reap
from tests.help import PROJECT
from tests.help.backups.scratch import NAMESPACE, claim, order, workflow
from tests.help.drills.journal import make_book
from tests.help.workflows.roles import allows, documents, may, roles_of

STEPS = PROJECT / "steps"
RUNBOOKS, BACKUPS, VERIFICATIONS, REAP, SCHEDULES, DRAINS, GAME_DAYS, CONFIG, UPGRADES = (
    f"tiphys-{name}"
    for name in (
        *("runbooks", "backups", "verifications", "reap", "schedules"),
        *("drains", "game-days", "config", "upgrades"),
    )
)
GUARDS = "tiphys-guards"
INCIDENTS = "tiphys-incidents"
DELETIONS = "tiphys-deletions"
REHEARSALS = "tiphys-rehearsals"
STANDBYS = "tiphys-standbys"
REBUILDS = "tiphys-rebuilds"
SET_RESOURCES = "tiphys-resources"
ACCOUNTS_BY_MODULE = {
    "backups/masking/key.py": [RUNBOOKS],
    "backups/masking/known_columns.py": [RUNBOOKS],
    "backups/masking/rules.py": [RUNBOOKS],
    "cluster/model/policy/expiry.py": [RUNBOOKS, REAP, DELETIONS],
    "cluster/model/policy/settings.py": [RUNBOOKS, UPGRADES],
    "cluster/model/spec/new_version.py": [RUNBOOKS],
    "cluster/model/policy/masked.py": [RUNBOOKS, VERIFICATIONS],
    "cluster/operations/masked_volumes.py": [RUNBOOKS, REAP],
    "cluster/destruction/deletion_record.py": [RUNBOOKS, REAP, DELETIONS],
    "cluster/destruction/removal_record.py": [RUNBOOKS],
    **{
        f"cluster/destruction/{name}.py": [RUNBOOKS, VERIFICATIONS, REAP, UPGRADES, REBUILDS, DELETIONS, REHEARSALS]
        for name in ("gate", "proofs")
    },
    "cluster/operations/removal.py": [VERIFICATIONS, REAP, UPGRADES, DELETIONS, REHEARSALS],
    "orchestration/access.py": [REAP, "tiphys-databases"],
    "cluster/model/removed_logins.py": [REAP, "tiphys-databases"],
    "cluster/operations/absent_servers.py": [REAP, "tiphys-databases", "tiphys-credentials"],
    "cluster/state/login_secrets.py": [DELETIONS],
    "backups/key_record.py": ["tiphys-backups", "tiphys-binlogs", "tiphys-upgrades", "tiphys-reap"],
    "cluster/operations/repair/actions.py": ["tiphys-repairs", REAP],
    "cluster/model/policy/auto_repair.py": [RUNBOOKS, "tiphys-repairs", "tiphys-resizes"],
    "orchestration/auto_repair/permission.py": [RUNBOOKS, "tiphys-repairs", "tiphys-resizes", GUARDS],
    "orchestration/auto_repair/start.py": [RUNBOOKS, "tiphys-alerts"],
    "migration/cluster_source.py": [VERIFICATIONS],
    "migration/ending.py": [RUNBOOKS, VERIFICATIONS, REAP],
    "migration/source.py": [RUNBOOKS, VERIFICATIONS, REAP],
    "cluster/model/move_record.py": [RUNBOOKS, VERIFICATIONS, REAP],
    "orchestration/records.py": [RUNBOOKS, REAP],
    "cluster/model/origin.py": [RUNBOOKS, DRAINS, GAME_DAYS, VERIFICATIONS, INCIDENTS],
    "orchestration/schedules/activation.py": [],  # test_activation.py runs it with the Role of its hook.
    "orchestration/schedules/backups.py": [REAP],
    "cluster/operations/join_guard.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, REBUILDS, VERIFICATIONS, GUARDS],
    "cluster/operations/join_guard_event.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, REBUILDS, GUARDS],
    "clients/kube/installation.py": [RUNBOOKS, VERIFICATIONS, DELETIONS, STANDBYS, "tiphys-backups", "tiphys-binlogs"],
    "clients/kube/variables.py": ["tiphys-binlogs", STANDBYS],
    "backups/mirror/location.py": [RUNBOOKS, VERIFICATIONS, "tiphys-clones", "tiphys-binlogs"],
    "orchestration/schedules/mirrors.py": ["tiphys-schedules", REAP],
    "runbooks/schedule_binlogs/mirrors.py": ["tiphys-schedules"],
    "cluster/model/standby_role.py": [RUNBOOKS, REAP],
    "cluster/operations/standby_fence.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, REBUILDS, SET_RESOURCES, STANDBYS],
    "cluster/state/follower.py": [STANDBYS],
    "orchestration/standby/opening.py": [RUNBOOKS],
    "orchestration/standby/own_archive.py": [RUNBOOKS],
    "backups/status/last_run.py": [RUNBOOKS],
    "cluster/state/login.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, REBUILDS, VERIFICATIONS, GUARDS],
    "cluster/operations/restarts/soundness.py": [RUNBOOKS, CONFIG, UPGRADES, REBUILDS, SET_RESOURCES],
    "cluster/operations/repair/survey.py": ["tiphys-repairs", REAP],
    "cluster/model/operator/resources.py": [SET_RESOURCES, REAP],
    "cluster/operations/restarts/revisions.py": [SET_RESOURCES, REAP],
    "runbooks/set_resources/rollback.py": [SET_RESOURCES, REAP],
    "backups/restoring/primary.py": [RUNBOOKS, VERIFICATIONS, REAP],
    # With other accounts, a load does not defer the indexes of large tables.
    "backups/loading/sort_space.py": [RUNBOOKS, VERIFICATIONS],
    "sql_import/script/beside.py": [RUNBOOKS],
    "orchestration/schedules/status.py": [RUNBOOKS],
    "cluster/state/application_login.py": [STANDBYS, RUNBOOKS],
    "runbooks/restore/next_steps.py": [RUNBOOKS],
    "cluster/operations/event_handover.py": [
        RUNBOOKS,
        REAP,
        CONFIG,
        UPGRADES,
        REBUILDS,
        SET_RESOURCES,
        DRAINS,
        "tiphys-repairs",
    ],
    "orchestration/schedules/start.py": [SCHEDULES],
    "orchestration/schedules/occasions.py": [SCHEDULES],
    "cluster/model/policy/protection.py": [
        RUNBOOKS,
        REBUILDS,
        UPGRADES,
        VERIFICATIONS,
        "tiphys-config",
        "tiphys-game-days",
    ],
    "runbooks/rebuild_member/volume.py": [REBUILDS, REAP],
    "orchestration/incidents/start.py": ["tiphys-alerts", RUNBOOKS],
    "orchestration/incidents/new_primary.py": [RUNBOOKS],
    "cluster/state/operator/accounts.py": [RUNBOOKS, BACKUPS, UPGRADES, VERIFICATIONS, "tiphys-clones"],
    "orchestration/schedules/overlap.py": [SCHEDULES, REAP],
    "orchestration/stuck/findings.py": [RUNBOOKS],
    "orchestration/stuck/hung.py": [RUNBOOKS, REAP],
    "orchestration/stuck/lost.py": [SCHEDULES, REAP],
    "orchestration/schedules/idle.py": [SCHEDULES, REAP],
    "runbooks/backup/step.py": [BACKUPS, UPGRADES],
    "backups/catalog/foreign_dumps.py": [RUNBOOKS],
    "runbooks/restore/step.py": [RUNBOOKS, VERIFICATIONS, REAP],
    "runbooks/recover_table/cleanup.py": [VERIFICATIONS, REAP],
    "runbooks/recover_table/interruptions.py": [VERIFICATIONS, REAP],
    "cluster/operations/switching/routers.py": [RUNBOOKS, DRAINS],
    "backups/scratch/load.py": [VERIFICATIONS],
    "orchestration/verification/server_failure.py": [VERIFICATIONS],
    "backups/recovery/source_cluster.py": [RUNBOOKS, VERIFICATIONS],
    "backups/restoring/stranded_servers.py": [STANDBYS, RUNBOOKS, VERIFICATIONS, REAP],
    "cluster/operations/repair/forgotten.py": [GUARDS, STANDBYS, RUNBOOKS, VERIFICATIONS, REAP],
    "orchestration/auto_repair/rejoin.py": [GUARDS],
    "cluster/state/operator/sidecar.py": [RUNBOOKS, VERIFICATIONS, "tiphys-repairs"],
    "orchestration/diagnosis/deleted.py": [RUNBOOKS, "tiphys-repairs", INCIDENTS],
    "cluster/operations/creation/cloned_servers.py": [RUNBOOKS, REBUILDS, "tiphys-clones"],
    "backups/restoring/cloning.py": [RUNBOOKS, "tiphys-clones"],
    "backups/scratch/cluster.py": [VERIFICATIONS, REAP, UPGRADES],
    "orchestration/inspection/examine.py": [RUNBOOKS],
    "backups/status/max_age.py": [RUNBOOKS],
    "cluster/health/certificates.py": [RUNBOOKS],
    "cluster/health/replicas.py": [RUNBOOKS],
    "cluster/state/facts/read_kube.py": [RUNBOOKS],
    "backups/purging/volume.py": [RUNBOOKS, "tiphys-repairs"],
    "backups/status/divergence.py": [BACKUPS],
    # With other accounts, the diagnosis omits what it may not read.
    "cluster/state/facts/read_volumes.py": [RUNBOOKS, VERIFICATIONS, "tiphys-repairs"],
    "cluster/health/stalls/routers.py": [RUNBOOKS, "tiphys-repairs", INCIDENTS],
    "orchestration/diagnosis/resources.py": [RUNBOOKS, "tiphys-repairs", INCIDENTS],
    "orchestration/diagnosis/diagnose.py": [RUNBOOKS, BACKUPS, REBUILDS, INCIDENTS],
    "orchestration/diagnosis/follow_up.py": [RUNBOOKS, BACKUPS, REBUILDS, CONFIG, UPGRADES, VERIFICATIONS, GAME_DAYS],
    "cluster/state/operator/replicas.py": [RUNBOOKS],
    "cluster/locks/journal.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, VERIFICATIONS, REBUILDS],
    "drills/faults/drain/fault.py": [DRAINS],
    "drills/faults/drain/spread.py": [DRAINS],
    "drills/faults/drain/inventory.py": [DRAINS],
    "drills/faults/registry.py": [RUNBOOKS],
    "drills/faults/freeze.py": [RUNBOOKS, REAP],
    "cluster/model/policy/declared.py": [
        INCIDENTS,
        RUNBOOKS,
        BACKUPS,
        VERIFICATIONS,
        REAP,
        SCHEDULES,
        DRAINS,
        GAME_DAYS,
        "tiphys-binlogs",
        GUARDS,
        REBUILDS,
    ],
    "cluster/model/policy/approval.py": [GAME_DAYS, DRAINS],
    "cluster/model/policy/event_hazards.py": [RUNBOOKS, VERIFICATIONS],
    "drills/facts.py": [RUNBOOKS, GAME_DAYS],
    "drills/guards.py": [RUNBOOKS, GAME_DAYS],
    "cluster/locks/cluster_lock.py": [RUNBOOKS, VERIFICATIONS, REAP, CONFIG, UPGRADES, REBUILDS],
    "cluster/locks/hold.py": [RUNBOOKS, VERIFICATIONS, REAP, CONFIG, UPGRADES, REBUILDS],
    "cluster/locks/multi_primary.py": [RUNBOOKS, REAP],
    "drills/workload/measure.py": [SET_RESOURCES, RUNBOOKS, UPGRADES],
    "drills/faults/partition.py": [RUNBOOKS, REAP],
    "orchestration/notify/settings.py": ["tiphys-notify", REAP],
    "orchestration/notify/state.py": ["tiphys-notify", REAP],
    "orchestration/notify/step.py": ["tiphys-notify"],
    "orchestration/notify/sweep.py": [REAP],
    "drills/faults/router_kill.py": [RUNBOOKS],
    "drills/run.py": [RUNBOOKS],
    "drills/verify.py": [RUNBOOKS, DRAINS],
    "drills/sampler.py": [RUNBOOKS],
    "drills/faults/fault.py": [RUNBOOKS],
    "drills/workload/app_endpoint.py": [SET_RESOURCES, RUNBOOKS],
    "drills/target.py": [RUNBOOKS],
    "orchestration/rollback/step.py": [RUNBOOKS, REAP, CONFIG, UPGRADES, REBUILDS, VERIFICATIONS],
    "drills/workload/verification.py": [SET_RESOURCES, RUNBOOKS, UPGRADES],
    "orchestration/call.py": ["tiphys-calls"],
    "orchestration/child_runs.py": [GAME_DAYS, REAP, "tiphys-calls"],
    "orchestration/inspection/triggers.py": [RUNBOOKS],
    "cluster/model/credentials.py": [
        RUNBOOKS,
        BACKUPS,
        VERIFICATIONS,
        REAP,
        GAME_DAYS,
        CONFIG,
        UPGRADES,
        "tiphys-binlogs",
        GUARDS,
        "tiphys-comparisons",
        REBUILDS,
    ],
    "cluster/model/tls.py": [
        RUNBOOKS,
        BACKUPS,
        VERIFICATIONS,
        REAP,
        GAME_DAYS,
        CONFIG,
        UPGRADES,
        "tiphys-binlogs",
        GUARDS,
        REBUILDS,
    ],
    "cluster/model/spec/creation.py": [RUNBOOKS, "tiphys-clones"],
    "cluster/model/spec/taken_names.py": [RUNBOOKS, VERIFICATIONS, UPGRADES, "tiphys-clones"],
    "cluster/model/operator/foreign_workloads.py": [RUNBOOKS, VERIFICATIONS, UPGRADES, REAP, INCIDENTS, DELETIONS],
    "cluster/operations/repair/failed_rejoin.py": ["tiphys-repairs"],
    "cluster/model/spec/profiles.py": [RUNBOOKS, VERIFICATIONS, UPGRADES, "tiphys-clones"],
    "cluster/operations/creation/startup.py": [RUNBOOKS, VERIFICATIONS, UPGRADES, REAP, "tiphys-clones"],
    "cluster/model/spec/quota.py": [RUNBOOKS, VERIFICATIONS, UPGRADES, "tiphys-clones"],
    "cluster/operations/restarts/down_members.py": [SET_RESOURCES, "tiphys-resizes", CONFIG, UPGRADES, REAP],
    "cluster/operations/creation/old_server.py": [RUNBOOKS],
    "cluster/operations/creation/old_volumes.py": [RUNBOOKS, INCIDENTS, "tiphys-repairs", "tiphys-credentials"],
    "cluster/operations/new_servers.py": [RUNBOOKS, REBUILDS, VERIFICATIONS, UPGRADES],
    "cluster/model/spec/references.py": [RUNBOOKS, VERIFICATIONS],
    "backups/like.py": [RUNBOOKS],
    "backups/production_rows.py": [RUNBOOKS, VERIFICATIONS],
    "backups/physical/seeding/choice.py": [RUNBOOKS],
    "backups/physical/seeding/requirements.py": [RUNBOOKS],
    "backups/physical/seeding/seed.py": ["tiphys-clones", VERIFICATIONS],
    "cluster/state/facts/read_facts.py": [RUNBOOKS, GAME_DAYS, UPGRADES, INCIDENTS],
    "cluster/operations/restarts/restart.py": [SET_RESOURCES, "tiphys-resizes", RUNBOOKS, CONFIG, REAP, UPGRADES],
    "cluster/model/config/stored.py": [SET_RESOURCES, CONFIG, REAP],
    "cluster/operations/creation/rejection.py": [RUNBOOKS],
    "runbooks/set_config/restart.py": [CONFIG, REAP],
    "runbooks/set_config/rollback.py": [CONFIG, REAP],
    "cluster/state/lost_quorum.py": [RUNBOOKS, CONFIG, UPGRADES, REBUILDS, VERIFICATIONS, SET_RESOURCES],
    "cluster/state/topology.py": [
        RUNBOOKS,
        BACKUPS,
        VERIFICATIONS,
        REAP,
        GAME_DAYS,
        CONFIG,
        UPGRADES,
        "tiphys-comparisons",
    ],
    "runbooks/set_topology/rollback.py": [RUNBOOKS, REAP],
    "runbooks/upgrade_cluster/rollback.py": [UPGRADES, REAP],
    "cluster/model/operator/images.py": [SET_RESOURCES, UPGRADES, REAP],
    "cluster/state/waiting.py": [RUNBOOKS, INCIDENTS, VERIFICATIONS, GAME_DAYS, CONFIG, REAP, UPGRADES, REBUILDS],
}
"""The ServiceAccounts under which each module's Kubernetes requests run.

A runbook's module needs an entry only if it also runs under another account than the declared one.
"""
ACCOUNTS_BY_PACKAGE = {Path(module.__file__).parent: module.RUNBOOK.account for module in runbook_modules()} | {
    STEPS / "orchestration/incident_analysis": INCIDENTS,
    STEPS / "orchestration/verification": VERIFICATIONS,
    STEPS / "sql_import": VERIFICATIONS,
    STEPS / "undo": VERIFICATIONS,
}
ACCOUNTS_BY_MODULE = {
    str(file.relative_to(STEPS)): [account]
    for package, account in ACCOUNTS_BY_PACKAGE.items()
    for file in package.rglob("*.py")
} | ACCOUNTS_BY_MODULE

USED_BY_EVERY_CHANGE = [
    *(f"cluster/{name}.py" for name in ("model/credentials", "model/tls", "state/topology", "state/waiting")),
    *(f"cluster/locks/{name}.py" for name in ("cluster_lock", "hold", "journal")),
    *(f"cluster/model/policy/{name}.py" for name in ("approval", "declared", "protection")),
    "orchestration/rollback/step.py",
]
"""The modules that run under the account of every runbook that changes a cluster."""
for shared in USED_BY_EVERY_CHANGE:
    ACCOUNTS_BY_MODULE[shared] += sorted({each.account for each in declarations().values() if each.changes})
ACCOUNTS_BY_MODULE["cluster/locks/queue.py"] = [
    each.account for each in declarations().values() if {each.lock.run, each.lock.work} & {BACKUP.run, REPAIR.run}
]
for part in ("attempts", "definition"):
    ACCOUNTS_BY_MODULE[f"orchestration/frame/{part}.py"] = [
        each.account for each in declarations().values() if each.changes
    ]
JOINING = [GUARDS, REAP, VERIFICATIONS, *(each.account for each in declarations().values() if each.skips_timers)]
ACCOUNTS_BY_MODULE["cluster/operations/shortcuts/early_retry.py"] = JOINING
for part in ("early_shutdown", "watch"):
    ACCOUNTS_BY_MODULE[f"cluster/operations/shortcuts/{part}.py"] = [*JOINING, DELETIONS]
SWITCHING = [REAP, *(each.account for each in declarations().values() if each.moves_primary)]
ACCOUNTS_BY_MODULE["cluster/operations/switching/pending.py"] = SWITCHING
ACCOUNTS_BY_MODULE["cluster/locks/history.py"] = [
    *SWITCHING,
    *(each.account for each in declarations().values() if each.cluster_lock),
]
ACCOUNTS_BY_MODULE["cluster/locks/past_runs.py"] = [
    each.account for each in declarations().values() if each.cluster_lock or each.faults
]
ACCOUNTS_BY_MODULE["orchestration/rollback/repeated_drill.py"] = [RUNBOOKS, DRAINS]
ACCOUNTS_BY_MODULE["cluster/operations/dead_sessions.py"] = [
    *(REAP, BACKUPS, GAME_DAYS, "tiphys-clones", "tiphys-comparisons"),
    *(each.account for each in declarations().values() if each.needs_approval or each.never_ends),
]
ACCOUNTS_BY_MODULE["cluster/model/credentials.py"] += ACCOUNTS_BY_MODULE["cluster/operations/dead_sessions.py"]

USED_BY_THE_HOURLY_CHECK = [
    *(f"backups/status/{name}.py" for name in ("last_run", "max_age")),
    *(f"cluster/health/{name}.py" for name in ("certificates", "replicas")),
    *(f"cluster/state/{name}.py" for name in ("application_login", "login", "facts/read_facts", "facts/read_kube")),
    "cluster/model/operator/foreign_workloads.py",
    "cluster/operations/creation/startup.py",
    *(f"orchestration/{name}/start.py" for name in ("auto_repair", "incidents")),
    *(f"orchestration/inspection/{name}.py" for name in ("examine", "triggers")),
    *(f"orchestration/stuck/{name}.py" for name in ("findings", "hung")),
    *(f"orchestration/{name}.py" for name in ("diagnosis/diagnose", "incidents/new_primary", "schedules/status")),
]
for shared in USED_BY_THE_HOURLY_CHECK:
    ACCOUNTS_BY_MODULE[shared].append(declarations()["check-all-clusters-once"].account)

VARIABLES = {
    ("clients/kube/variables", "resource"): ["pods", "secrets", "configmaps"],
    ("cluster/model/operator/foreign_workloads", "resource"): ["statefulsets", "deployments", "services"],
    ("cluster/model/spec/taken_names", "resource"): [
        *("statefulsets", "deployments", "services", "pods", "poddisruptionbudgets"),
        *("secrets", "configmaps", "serviceaccounts", "rolebindings"),
    ],
    ("backups/catalog/foreign_dumps", "PLURAL"): ["mysqlbackups"],
    ("runbooks/backup/operator/backup", "resource"): ["mysqlbackups", "secrets"],
    ("cluster/destruction/deletion_record", "_CLAIMS"): ["persistentvolumeclaims"],
    ("cluster/operations/removal", "resource"): ["persistentvolumeclaims", "secrets"],
}
"""Resource types for the Kubernetes calls that pass the type in a variable instead of a string literal.

Each key is a module and the name of such a variable. The value lists the types that the variable can have.
"""

NAMES = {
    "configmaps": {
        "SETTINGS": "tiphys-settings",
        "source_name": "tiphys-settings",
        "JOURNAL_CONFIGMAP": "tiphys-drills",
        "CONFIG_MAP": "tiphys-clusters",
        "STATE_CONFIGMAP": "tiphys-notify-state",
        "INCIDENTS": "tiphys-incidents",
        "RECORDS": "tiphys-automation",
        "KEY_RECORD": "tiphys-encryption",
        "MAPPING": "tiphys-alerts",
        "RULES": "tiphys-triggerable",
    },
    "secrets": {"secret_name": "tiphys-notify"},
    "cronworkflows": {"SCHEDULE": "schedule-binlogs", "BACKUP_SCHEDULE": "nightly-backup"},
    "eventsources": {"CALENDAR": "calendar"},
    "workflowtemplates": {
        "template": "backup",
        "name": "failover-drill",
        "ARCHIVE": "archive-binlogs",
        "FOLLOW": "follow-archive",
        "MIRROR": "mirror-backups",
        "runbook": "auto-repair",
        "GUARD": "guard-joins",
        "BACKUP": "backup",
        "request.runbook": "incident-report",
    },
}
"""Maps identifiers in the source code to the Kubernetes object names that they stand for.

This covers only the resource types for which a Role lists `resourceNames`.
"""

# Every account that may read root's password logs in to MySQL.
ACCOUNTS_BY_MODULE["cluster/model/pod_certificates.py"] = [
    name
    for name in (item["metadata"]["name"] for item in documents("service-accounts.yaml"))
    if may(name, "GET", "/api/v1/namespaces/x/secrets/x")
]
# The other accounts have no right to patch pods, and leave the record to these.
ACCOUNTS_BY_MODULE["cluster/model/certificate_records.py"] = [RUNBOOKS, "tiphys-repairs", CONFIG, UPGRADES]
FIXED = {
    "cluster": [("GET", "innodbclusters", "x"), ("GET", "innodbclusters", "")],
    "find_cluster": [("GET", "innodbclusters", "x")],
    "clusters": [("GET", "innodbclusters", "")],
    "patch_cluster": [("PATCH", "innodbclusters", "x")],
    "servers": [("GET", "pods", "")],
    "routers": [("GET", "pods", "")],
    "secret": [("GET", "secrets", "x")],
    "service_address": [("GET", "services", "x")],
    "log": [("GET", "pods", "x/log")],
    "evict": [("POST", "pods", "x/eviction")],
    "execute": [("GET", "pods", "x/exec")],
}
HANDLE_METHODS = {
    "read": "cluster",
    "find": "find_cluster",
    "patch": "patch_cluster",
    "servers": "servers",
    "routers": "routers",
}
"""The methods of ClusterHandle, and those of the client that they call. Their requests count for the calling module."""

VERBS = {"get": "GET x", "find": "GET x", "all": "GET ", "each": "GET ", "create": "POST ", "delete": "DELETE x"}
VERBS |= dict.fromkeys(("patch", "label", "annotate"), "PATCH x")


ARGO_ROLES = ("tiphys-executor", "tiphys-events", "tiphys-calendar", "tiphys-watch")
"""Roles that Argo's own components use."""

LEGACY_PERMISSIONS = [("pods/exec", "create"), ("innodbclusters/finalizers", "update")]
"""Permissions that only older Kubernetes clients or optional admission plugins need."""


@functools.cache
def requests_in(file: Path) -> list[tuple[str, str, str]]:
    return list(find_requests(file))


def find_requests(file: Path) -> Iterator[tuple[str, str, str]]:
    """Yield the method, resource and remaining path of each request in a module."""
    module = str(file.relative_to(STEPS).with_suffix(""))
    tree = ast.parse(file.read_text())
    handles = handle_names(tree)
    for node in ast.walk(tree):
        # The callers of this function have other accounts than the rest of its module.
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "create_once":
            yield from [("POST", "workflows", ""), ("GET", "workflows", "x")]
        if isinstance(node, ast.Call) and ast.unparse(node.func) == "forward":
            yield from [("GET", "pods", "x/portforward"), ("POST", "pods", "x/portforward")]
        if not (isinstance(node, ast.Call) and isinstance(node.func, ast.Attribute)):
            continue
        called, on = node.func.attr, ast.unparse(node.func.value)
        receiver = on.rpartition(".")[2].strip("_")
        if called in HANDLE_METHODS and (receiver in handles or on.startswith("ClusterHandle(")):
            yield from FIXED[HANDLE_METHODS[called]]
        if receiver != "kube" and not on.startswith("client.connect("):
            continue
        if called in FIXED:
            yield from FIXED[called]
        elif called in VERBS:
            first, *others = node.args
            known = [str(first.value)] if isinstance(first, ast.Constant) else variable(module, ast.unparse(first))
            for resource in known:
                method, _, rest = VERBS[called].partition(" ")
                name = NAMES.get(resource, {}).get(ast.unparse(others[0]), "x") if others else "x"
                yield method, resource, rest and name


def handle_names(tree: ast.Module) -> set[str]:
    """Return the names that a module uses for a ClusterHandle. An InnoDBCluster resource has none of its methods."""
    names = {"cluster", "handle"}
    for node in ast.walk(tree):
        if isinstance(node, ast.arg) and node.annotation and "ClusterHandle" in ast.unparse(node.annotation):
            names.add(node.arg)
        if isinstance(node, ast.AnnAssign) and "ClusterHandle" in ast.unparse(node.annotation):
            names.add(ast.unparse(node.target))
        if isinstance(node, ast.Assign) and ast.unparse(node.value).startswith("ClusterHandle("):
            names.add(ast.unparse(node.targets[0]))
    return {name.rpartition(".")[2].strip("_") for name in names}


def variable(module: str, name: str) -> list[str]:
    return {"CLUSTERS": ["innodbclusters"], "BACKUPS": ["mysqlbackups"]}.get(name) or VARIABLES[module, name]


def path(resource: str, rest: str) -> str:
    scope = "" if resource in CLUSTER_WIDE else "/namespaces/x"
    return "/".join(filter(None, [f"{RESOURCES[resource]}{scope}/{resource}", rest]))


def test_every_kubernetes_request_is_allowed_for_its_accounts() -> None:
    missing, seen = [], set()
    for file in sorted(STEPS.rglob("*.py")):
        module = str(file.relative_to(STEPS))
        # Skip the helpers in `kube/`, because they run under the service account of the calling step.
        # Some `kube/` helpers also access nodes, which a namespaced Role cannot allow.
        is_helper = module.startswith("clients/kube/") or module == "cluster/model/handle.py"
        for method, resource, rest in requests_in(file) if module in ACCOUNTS_BY_MODULE or not is_helper else ():
            assert module in ACCOUNTS_BY_MODULE, f"{module} requests {resource}; add it to ACCOUNTS_BY_MODULE"
            seen.add(module)
            missing += [
                f"{account} may not {method} {path(resource, rest)}, as {module} does"
                for account in ACCOUNTS_BY_MODULE[module]
                if not may(account, method, path(resource, rest))
            ]
    assert missing == []
    assert len(seen) > 20, "too few modules with requests were found"


def test_no_role_grants_an_unused_permission() -> None:
    requests = [
        (account, method, path(resource, rest))
        for module, accounts in ACCOUNTS_BY_MODULE.items()
        for method, resource, rest in requests_in(STEPS / module)
        for account in accounts
    ]
    for role in (item for item in documents("roles.yaml") if item["kind"] == "Role"):
        name = role["metadata"]["name"]
        own = [each for each in requests if role in roles_of(each[0])]
        for rule, resource, verb in ((r, x, v) for r in role["rules"] for x in r["resources"] for v in r["verbs"]):
            narrow = {**role, "rules": [{**rule, "resources": [resource], "verbs": [verb]}]}
            used = any(allows([narrow], method, url) for _, method, url in own)
            assert used or name in ARGO_ROLES or (resource, verb) in LEGACY_PERMISSIONS, (
                f"{name}: {verb} {resource} is unused"
            )


def test_recorded_requests_of_verification_and_reap_are_allowed(kube: Kube, monkeypatch: pytest.MonkeyPatch) -> None:
    make_book(kube)
    kube.create("innodbclusters", new_cluster("demo", ClusterRequest(3, 2, version="9.7.1")))
    requests: list[tuple[str, str]] = []
    real = Kube._call

    def call(self: Kube, method: str, path: str, *rest: object, **extra: object) -> object:
        requests.append((method, path))
        return real(self, method, path, *rest, **extra)  # type: ignore[arg-type]

    def assert_allowed(account: str) -> None:
        assert requests and [each for each in requests if not may(account, *each)] == []
        requests.clear()

    for run in ("verify-1", "verify-2"):
        workflow(kube, run)
    monkeypatch.setattr(Kube, "_call", call)
    for run in ("verify-1", "verify-2"):
        create_or_resume(kube, order(workflow=run), run)
    assert_allowed("tiphys-verifications")
    for run in ("verify-1", "verify-2"):
        claim(kube, f"datadir-{scratch_cluster.scratch_name('demo', run)}-0")
    requests.clear()
    scratch_cluster.verify_remove.function(namespace=NAMESPACE, cluster="demo", workflow="verify-1")
    assert_allowed("tiphys-verifications")
    kube.patch("workflows", "verify-2", {"status": {"phase": "Failed"}})
    requests.clear()
    assert reap.function(namespace=NAMESPACE).reaped == 1
    assert_allowed("tiphys-reap")
