# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-triggerable
  labels:
    app.kubernetes.io/part-of: tiphys
  namespace: '@NAMESPACE@'
data:
  backup: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "parallel", "default": "4", "kind": "integer", "minimum": 1, "maximum": 32}
    {"name": "method", "default": "tiphys", "enum": ["tiphys", "operator", "physical"], "kind": "enum"}
    {"name": "server", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "rate-limit", "default": "0", "kind": "number", "minimum": 0}
    {"name": "lock-timeout", "default": "30", "kind": "integer", "minimum": 0, "maximum": 3600}
    {"name": "memory", "default": "", "kind": "integer", "minimum": 144}
    {"name": "keep-days", "default": "", "kind": "integer", "minimum": 0, "maximum": 36500}
  check-cluster: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "fail-on", "default": "critical", "enum": ["critical", "warning", "never"], "kind": "enum"}
    {"name": "print-json", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
  delete-cluster: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "dry-run", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "accept", "default": "", "enum": ["", "applications"], "kind": "enum"}
  deploy-cluster: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "servers", "default": "", "kind": "integer", "minimum": 1, "maximum": 9}
    {"name": "routers", "default": "", "kind": "integer", "minimum": 0, "maximum": 9}
    {"name": "version", "default": "", "kind": "text", "text": {"name": "a version", "alphabet": "0-9.", "max_length": 20, "first": "0-9", "last": "0-9", "form": "version", "example": "9.7.4"}}
    {"name": "storage", "default": "", "kind": "text", "text": {"name": "a size", "alphabet": "0-9A-Za-z.", "max_length": 16, "first": "1-9", "last": "0-9A-Za-z", "form": "size", "example": "5Gi"}}
    {"name": "drills", "default": "keep", "enum": ["allowed", "forbidden", "keep"], "kind": "enum"}
    {"name": "timeout-seconds", "default": "", "kind": "integer", "minimum": 10, "maximum": 7200}
    {"name": "cpu", "default": "", "kind": "text", "text": {"name": "an amount of CPU", "alphabet": "0-9A-Za-z. ", "max_length": 16, "first": "0-9.", "last": "0-9A-Za-z. ", "form": "", "example": "500m"}}
    {"name": "memory", "default": "", "kind": "text", "text": {"name": "an amount of memory", "alphabet": "0-9.kKMGTPi", "max_length": 20, "first": "0-9", "last": "0-9.kKMGTPi", "form": "size", "example": "4Gi"}}
    {"name": "storage-class", "default": "", "kind": "text", "text": {"name": "a storage class", "alphabet": "a-z0-9.-", "max_length": 253, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "gp3"}}
    {"name": "profile", "default": "", "kind": "text", "text": {"name": "a list of profiles", "alphabet": "A-Za-z0-9_.,-", "max_length": 200, "first": "A-Za-z0-9", "last": "A-Za-z0-9_.,-", "form": "patterns", "example": "production"}}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "ttl", "default": "", "kind": "text", "text": {"name": "a duration such as 4h or 7d", "alphabet": "0-9smhd", "max_length": 12, "first": "1-9", "last": "smhd", "form": "duration", "example": "1h30m"}}
  failover-drill: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "fault", "enum": ["switchover", "delete-pod", "crash", "restart-container", "freeze", "partition", "router-kill", "quorum-loss", "full-outage"], "kind": "enum"}
    {"name": "survivor", "default": "primary", "enum": ["primary", "secondary"], "kind": "enum"}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "hold-seconds", "default": "30", "kind": "number", "minimum": 1, "maximum": 120}
    {"name": "max-write-downtime-seconds", "default": "30", "kind": "number", "minimum": 0, "maximum": 3600}
    {"name": "max-lost-writes", "default": "0", "kind": "integer", "minimum": 0}
    {"name": "steady-seconds", "default": "3", "kind": "number", "minimum": 1, "maximum": 600}
    {"name": "settle-seconds", "default": "2", "kind": "number", "minimum": 0, "maximum": 600}
    {"name": "timeout-seconds", "default": "0", "kind": "number", "minimum": 0, "maximum": 3600}
    {"name": "write-interval-ms", "default": "20", "kind": "integer", "minimum": 5, "maximum": 1000}
    {"name": "writers", "default": "4", "kind": "integer", "minimum": 1, "maximum": 32}
    {"name": "readers", "default": "2", "kind": "integer", "minimum": 0, "maximum": 32}
    {"name": "keep-ledger", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "max-app-downtime-seconds", "default": "", "kind": "number", "minimum": 0, "maximum": 3600}
  game-day: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "drills", "default": "switchover, router-kill, crash", "kind": "text", "text": {"name": "names of faults, without parameters", "alphabet": "a-z, -", "max_length": 400, "first": "a-z", "last": "a-z", "form": "drills", "example": ""}}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "on-failure", "default": "continue", "enum": ["continue", "stop"], "kind": "enum"}
    {"name": "steady-limit-seconds", "default": "360", "kind": "integer", "minimum": 1, "maximum": 3600}
    {"name": "drill-limit-minutes", "default": "60", "kind": "integer", "minimum": 1, "maximum": 1440}
    {"name": "min-score", "default": "0", "kind": "integer", "minimum": 0, "maximum": 100}
    {"name": "fail-on-regression", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "regression-percent", "default": "50", "kind": "integer", "minimum": 1, "maximum": 1000}
    {"name": "regression-floor-seconds", "default": "1", "kind": "number", "minimum": 0, "maximum": 600}
  load-sample-data: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "rows", "default": "100000", "kind": "integer", "minimum": 1000, "maximum": 200000000}
    {"name": "schema", "default": "employees", "kind": "text", "text": {"name": "a schema's name", "alphabet": "A-Za-z0-9_", "max_length": 64, "first": "A-Za-z", "last": "A-Za-z0-9_", "form": "names", "example": ""}}
    {"name": "seed", "default": "1", "kind": "integer", "minimum": 0, "maximum": 2147483647}
    {"name": "parallel", "default": "3", "kind": "integer", "minimum": 1, "maximum": 16}
  node-drain-drill: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "switchover-first", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "eviction-seconds", "default": "0", "kind": "integer", "minimum": 0, "maximum": 7200}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "hold-seconds", "default": "10", "kind": "number", "minimum": 1, "maximum": 3600}
    {"name": "spread-members", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "max-write-downtime-seconds", "default": "30", "kind": "number", "minimum": 0, "maximum": 3600}
    {"name": "max-lost-writes", "default": "0", "kind": "integer", "minimum": 0}
    {"name": "steady-seconds", "default": "3", "kind": "number", "minimum": 1, "maximum": 600}
    {"name": "settle-seconds", "default": "2", "kind": "number", "minimum": 0, "maximum": 600}
    {"name": "timeout-seconds", "default": "0", "kind": "number", "minimum": 0, "maximum": 3600}
    {"name": "write-interval-ms", "default": "20", "kind": "integer", "minimum": 5, "maximum": 1000}
    {"name": "writers", "default": "4", "kind": "integer", "minimum": 1, "maximum": 32}
    {"name": "readers", "default": "2", "kind": "integer", "minimum": 0, "maximum": 32}
    {"name": "keep-ledger", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "max-app-downtime-seconds", "default": "", "kind": "number", "minimum": 0, "maximum": 3600}
  prune-backups: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "dry-run", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
  recover-table: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "tables", "kind": "text", "text": {"name": "patterns of schemas and tables, separated by commas", "alphabet": "A-Za-z0-9_.,*?$`-", "max_length": 1000, "first": "A-Za-z0-9_.,*?$`-", "last": "A-Za-z0-9_.,*?$`-", "form": "patterns", "example": "shop.*,crm"}}
    {"name": "until", "default": "", "kind": "text", "text": {"name": "a time such as 2026-12-18T10:00:00+09:00, or latest", "alphabet": "A-Za-z0-9:.,+/_=@() -", "max_length": 100, "first": "A-Za-z0-9:.,+/_=@() -", "last": "A-Za-z0-9:.,+/_=@() -", "form": "", "example": ""}}
    {"name": "until-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "before-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "skip-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "backup", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
  restore: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "backup", "kind": "text", "text": {"name": "a backup name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": ""}}
    {"name": "from-cluster", "default": "", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "create", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "schemas", "default": "", "kind": "text", "text": {"name": "names of schemas, separated by commas", "alphabet": "A-Za-z0-9_,$-", "max_length": 2000, "first": "A-Za-z0-9_,$-", "last": "A-Za-z0-9_,$-", "form": "names", "example": ""}}
    {"name": "tables", "default": "", "kind": "text", "text": {"name": "schema.table, several separated by commas", "alphabet": "A-Za-z0-9_,.$-", "max_length": 2000, "first": "A-Za-z0-9_,.$-", "last": "A-Za-z0-9_,.$-", "form": "names", "example": ""}}
    {"name": "invisible-key", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "accept-missing", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "parallel", "default": "4", "kind": "integer", "minimum": 1, "maximum": 32}
    {"name": "keep-events-disabled", "default": "", "enum": ["", "true", "false"], "kind": "boolean"}
    {"name": "until", "default": "", "kind": "text", "text": {"name": "a time such as 2026-12-18T10:00:00+09:00, or latest", "alphabet": "A-Za-z0-9:.,+/_=@() -", "max_length": 100, "first": "A-Za-z0-9:.,+/_=@() -", "last": "A-Za-z0-9:.,+/_=@() -", "form": "", "example": ""}}
    {"name": "until-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "before-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "skip-gtid", "default": "", "kind": "text", "text": {"name": "a GTID such as UUID:42", "alphabet": "A-Za-z0-9_:, -", "max_length": 4000, "first": "A-Za-z0-9_:, -", "last": "A-Za-z0-9_:, -", "form": "gtids", "example": "3e11fa47-71ca-11e1-9e33-c80aa9429562:42"}}
    {"name": "servers", "default": "", "kind": "integer", "minimum": 1, "maximum": 9}
    {"name": "routers", "default": "", "kind": "integer", "minimum": 0, "maximum": 9}
    {"name": "version", "default": "", "kind": "text", "text": {"name": "a version", "alphabet": "0-9.", "max_length": 20, "first": "0-9", "last": "0-9", "form": "version", "example": "9.7.4"}}
    {"name": "storage", "default": "", "kind": "text", "text": {"name": "a size", "alphabet": "0-9A-Za-z.", "max_length": 16, "first": "1-9", "last": "0-9A-Za-z", "form": "size", "example": "5Gi"}}
    {"name": "timeout-seconds", "default": "", "kind": "integer", "minimum": 10, "maximum": 7200}
    {"name": "clone", "default": "auto", "enum": ["auto", "always", "never"], "kind": "enum"}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "cpu", "default": "", "kind": "text", "text": {"name": "an amount of CPU", "alphabet": "0-9A-Za-z. ", "max_length": 16, "first": "0-9.", "last": "0-9A-Za-z. ", "form": "", "example": "500m"}}
    {"name": "memory", "default": "", "kind": "text", "text": {"name": "an amount of memory", "alphabet": "0-9.kKMGTPi", "max_length": 20, "first": "0-9", "last": "0-9.kKMGTPi", "form": "size", "example": "4Gi"}}
    {"name": "storage-class", "default": "", "kind": "text", "text": {"name": "a storage class", "alphabet": "a-z0-9.-", "max_length": 253, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "gp3"}}
    {"name": "profile", "default": "", "kind": "text", "text": {"name": "a list of profiles", "alphabet": "A-Za-z0-9_.,-", "max_length": 200, "first": "A-Za-z0-9", "last": "A-Za-z0-9_.,-", "form": "patterns", "example": "production"}}
    {"name": "mask", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "ttl", "default": "", "kind": "text", "text": {"name": "a duration such as 4h or 7d", "alphabet": "0-9smhd", "max_length": 12, "first": "1-9", "last": "smhd", "form": "duration", "example": "1h30m"}}
  rolling-restart: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "method", "default": "pod", "enum": ["pod", "server"], "kind": "enum"}
    {"name": "since", "default": "", "kind": "text", "text": {"name": "a time such as 2026-11-21T19:30:00Z", "alphabet": "0-9TZ:.+-", "max_length": 35, "first": "0-9", "last": "0-9Z", "form": "time", "example": "2026-12-18T10:00:00Z"}}
    {"name": "member-timeout-seconds", "default": "0", "kind": "integer", "minimum": 0, "maximum": 7200}
    {"name": "measure", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
  scale-cluster: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "servers", "default": "", "kind": "integer", "minimum": 1, "maximum": 9}
    {"name": "routers", "default": "", "kind": "integer", "minimum": 0, "maximum": 9}
    {"name": "delete-claims", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "timeout-seconds", "default": "", "kind": "integer", "minimum": 10, "maximum": 7200}
  set-config: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "member-timeout-seconds", "default": "0", "kind": "integer", "minimum": 0, "maximum": 7200}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
  set-topology: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "mode", "enum": ["multi-primary", "single-primary"], "kind": "enum"}
    {"name": "primary", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "lifetime", "default": "", "kind": "text", "text": {"name": "a duration such as 30m", "alphabet": "0-9smhd", "max_length": 12, "first": "1-9", "last": "smhd", "form": "duration", "example": "1h30m"}}
    {"name": "timeout-seconds", "default": "120", "kind": "integer", "minimum": 5, "maximum": 3600}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
  switch-primary: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "to", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "measure", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "transaction-seconds", "default": "20", "kind": "integer", "minimum": 1, "maximum": 3600}
    {"name": "timeout-seconds", "default": "60", "kind": "integer", "minimum": 5, "maximum": 3600}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "off-node", "default": "", "kind": "text", "text": {"name": "a node name", "alphabet": "a-z0-9.-", "max_length": 253, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "worker-2"}}
    {"name": "max-pause-seconds", "default": "", "kind": "integer", "minimum": 1, "maximum": 3600}
  upgrade-cluster: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "version", "kind": "text", "text": {"name": "a version", "alphabet": "0-9.", "max_length": 20, "first": "0-9", "last": "0-9", "form": "version", "example": "9.7.4"}}
    {"name": "make-backup", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "measure", "default": "true", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "dry-run", "default": "false", "enum": ["true", "false"], "kind": "boolean"}
    {"name": "member-timeout-seconds", "default": "0", "kind": "integer", "minimum": 0, "maximum": 7200}
  verify-backup: |
    {"name": "cluster", "kind": "text", "text": {"name": "a cluster name", "alphabet": "a-z0-9-", "max_length": 28, "first": "a-z", "last": "a-z0-9", "form": "", "example": "orders-db"}}
    {"name": "backup", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "mode", "default": "full", "enum": ["full", "objects"], "kind": "enum"}
    {"name": "servers", "default": "1", "kind": "integer", "minimum": 1, "maximum": 9}
    {"name": "queries", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "query-seconds", "default": "60", "kind": "integer", "minimum": 1, "maximum": 3600}
    {"name": "max-rto", "default": "", "kind": "text", "text": {"name": "a duration such as 90s, 15m, 12h or 2d", "alphabet": "0-9smhd", "max_length": 12, "first": "0-9", "last": "smhd", "form": "duration", "example": "1h30m"}}
    {"name": "max-age", "default": "", "kind": "text", "text": {"name": "a duration such as 90s, 15m, 12h or 2d", "alphabet": "0-9smhd", "max_length": 12, "first": "0-9", "last": "smhd", "form": "duration", "example": "1h30m"}}
    {"name": "parallel", "default": "4", "kind": "integer", "minimum": 1, "maximum": 32}
    {"name": "timeout-seconds", "default": "900", "kind": "integer", "minimum": 30, "maximum": 7200}
    {"name": "compare", "default": "backup", "enum": ["backup", "source"], "kind": "enum"}
    {"name": "compare-server", "default": "", "kind": "text", "text": {"name": "a Kubernetes name", "alphabet": "a-z0-9.-", "max_length": 63, "first": "a-z0-9", "last": "a-z0-9", "form": "", "example": "orders-db-0"}}
    {"name": "rate-limit", "default": "0", "kind": "number", "minimum": 0}
