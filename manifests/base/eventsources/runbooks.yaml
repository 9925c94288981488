# Rendered by `tiphys render` from eventsources/runbooks.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: EventSource
metadata:
  name: runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  service:
    ports:
      - port: 12000
        targetPort: 12000
  template:
    container:
      resources:
        limits:
          cpu: "500m"
          memory: "256Mi"
        requests:
          cpu: "50m"
          memory: "64Mi"
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
            - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    securityContext:
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
  webhook:
    alertmanager:
      metadata:
        may-be-ignored: "true"
      authSecret:
        name: tiphys-webhook-alerts
        key: token
      endpoint: /alertmanager
      maxPayloadSize: 2097152
      method: POST
      port: "12000"
    backup:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /backup
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    check-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /check-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    delete-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /delete-cluster
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["accept", "cluster"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    deploy-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /deploy-cluster
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "cpu", "drills", "memory", "profile", "routers", "servers", "storage", "storage-class", "timeout-seconds", "ttl", "version"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    failover-drill:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /failover-drill
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "fault", "hold-seconds", "keep-ledger", "max-app-downtime-seconds", "max-lost-writes", "max-write-downtime-seconds", "readers", "settle-seconds", "steady-seconds", "survivor", "timeout-seconds", "write-interval-ms", "writers"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    game-day:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /game-day
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "drill-limit-minutes", "drills", "fail-on-regression", "min-score", "on-failure", "regression-floor-seconds", "regression-percent", "steady-limit-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    incident-report:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /incident-report
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    load-sample-data:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /load-sample-data
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "parallel", "rows", "schema", "seed"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    node-drain-drill:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /node-drain-drill
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "eviction-seconds", "hold-seconds", "keep-ledger", "max-app-downtime-seconds", "max-lost-writes", "max-write-downtime-seconds", "readers", "settle-seconds", "spread-members", "steady-seconds", "switchover-first", "timeout-seconds", "write-interval-ms", "writers"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    prune-backups:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /prune-backups
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    recover-table:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /recover-table
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["backup", "before-gtid", "cluster", "skip-gtid", "tables", "until", "until-gtid"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    restore:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /restore
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["accept-missing", "backup", "before-gtid", "clone", "cluster", "cpu", "create", "from-cluster", "invisible-key", "keep-events-disabled", "mask", "memory", "parallel", "profile", "routers", "schemas", "servers", "skip-gtid", "storage", "storage-class", "tables", "timeout-seconds", "ttl", "until", "until-gtid", "version"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    rolling-restart:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /rolling-restart
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "measure", "member-timeout-seconds", "method", "since"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    scale-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /scale-cluster
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "delete-claims", "routers", "servers", "timeout-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-config:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /set-config
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "member-timeout-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-topology:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /set-topology
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "lifetime", "mode", "primary", "timeout-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    switch-primary:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /switch-primary
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "max-pause-seconds", "measure", "off-node", "timeout-seconds", "to", "transaction-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    upgrade-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /upgrade-cluster
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["cluster", "make-backup", "measure", "member-timeout-seconds", "version"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    verify-backup:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /verify-backup
      filter:
        expression: 'type(body) != ''map'' || all(keys(body), body[#] != nil || # in ["backup", "cluster", "compare", "compare-server", "max-age", "max-rto", "mode", "parallel", "queries", "query-seconds", "rate-limit", "servers", "timeout-seconds"])'
      maxPayloadSize: 65536
      method: POST
      port: "12000"
