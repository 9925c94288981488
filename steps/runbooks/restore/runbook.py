"""The declaration of `restore`."""

from steps.clients.mysql.name_pattern import SCHEMA_LIST, TABLE_LIST
from steps.core.parameters import OBJECT_NAME, Text
from steps.core.runbook import REPAIR_PRIORITY, Declaration, Disruption

RUNBOOK = Declaration(
    name="restore",
    # It keeps both mutexes of its target, so that no backup copies a partly restored cluster.
    limited=False,
    priority=REPAIR_PRIORITY,
    changes=("data",),
    # `restore-backup` stops no server, and can run for hours on a cluster that is in use, so it is not listed.
    disruptions=dict.fromkeys(("clone-backup", "create-copy", "deploy-cluster"), Disruption.CREATE),
    dry_run="Lists the objects that it would create, replace, remove and keep.",
    # `replace` overwrites tables, `abandon` lets a backup copy partly restored data, and `like` uses another cluster's
    # Secrets. The restrictions of `deploy-cluster` apply too.
    webhook=(
        *("cluster", "backup", "from-cluster", "create", "schemas", "tables", "invisible-key", "accept-missing"),
        *("parallel", "keep-events-disabled", "until", "until-gtid", "before-gtid", "skip-gtid", "servers"),
        *("routers", "version", "storage", "timeout-seconds", "clone", "dry-run"),
        *("cpu", "memory", "storage-class", "profile", "mask", "ttl"),
    ),
    # A restore runs the dump's SQL as root, so an s3:// URL would give root access to every caller.
    narrowed={
        "backup": Text("a backup name", OBJECT_NAME.alphabet, 63, OBJECT_NAME.first, OBJECT_NAME.last),
        "schemas": SCHEMA_LIST.for_webhooks,
        "tables": TABLE_LIST.for_webhooks,
    },
)

STEPS = {
    "clone-backup": ("steps.runbooks.restore.clone_backup:clone_backup", "Create a cluster from a physical backup."),
    "create-copy": ("steps.runbooks.restore.create_copy:create_copy", "Create a cluster with the spec of another one."),
    "find-backup": ("steps.runbooks.restore.find_backup:find_backup", "Find the backup to restore."),
    "restore": ("steps.runbooks.restore.step:restore", "Restore a backup, or selected schemas and tables."),
}
