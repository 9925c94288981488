"""The runbooks that no other tool has, once each, on three servers with 20,000 rows for each unit of scale."""

from command_parts.stopwatch import Stopwatch

CLUSTER = "shop"
OLDER_CLUSTER = "older"
"""A cluster without a ClusterSet, which would forbid multi-primary mode."""
RUNS = (
    ("create-database", {"database": "sales"}),
    ("backup", {}),
    ("verify-backup", {}),
    ("rehearse-migration", {"database": "sales", "sql": "CREATE TABLE notes (id INT PRIMARY KEY)"}),
    ("compare-members", {}),
    ("incident-report", {"wait_seconds": 0}),
    ("end-sessions", {"account": "sales"}),
    ("switch-primary", {}),
    ("failover-drill", {"fault": "switchover"}),
    ("node-drain-drill", {}),
    ("set-config", {"settings": "max_connections=200"}),
    ("rotate-credentials", {"accounts": "operator"}),
    ("resize-storage", {"storage": "100Gi"}),
    ("purge-binlogs", {"dry_run": "true"}),
    ("repair-cluster", {}),
    ("rolling-restart", {}),
    ("set-resources", {"memory": "2Gi"}),
    ("scale-cluster", {"servers": 5}),
    ("delete-cluster", {"dry_run": "false"}),
)


def measure(watch: Stopwatch, scale: int) -> None:
    watch.submit("deploy-cluster", cluster=CLUSTER, servers=3, routers=1, drills="allowed", backups="off")
    watch.submit("load-sample-data", cluster=CLUSTER, rows=20_000 * scale)
    for runbook, parameters in RUNS:
        run = watch.submit(runbook, cluster=CLUSTER, **parameters)
        if "report" in run.outputs:
            watch.tiphys("report", run.name, f"--out={watch.folder}", job="report")
    watch.platform.deploy_as_9_1(OLDER_CLUSTER, servers=3, routers=1)
    for mode in ("multi-primary", "single-primary"):
        watch.submit("set-topology", cluster=OLDER_CLUSTER, mode=mode)
