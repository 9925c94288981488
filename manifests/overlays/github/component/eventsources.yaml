# Rendered by `tiphys render` from eventsources/github.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: EventSource
metadata:
  name: github
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  github:
    dispatch:
      contentType: json
      events:
        - repository_dispatch
      filter:
        expression: 'type(body.client_payload) != ''map'' || all(keys(body.client_payload), body.client_payload[#] != nil || # in ["accept", "accept-missing", "backup", "before-gtid", "clone", "cluster", "compare", "compare-server", "cpu", "create", "delete-claims", "drill-limit-minutes", "drills", "eviction-seconds", "fail-on", "fail-on-regression", "fault", "from-cluster", "hold-seconds", "invisible-key", "keep-days", "keep-events-disabled", "keep-ledger", "lifetime", "lock-timeout", "make-backup", "mask", "max-age", "max-app-downtime-seconds", "max-lost-writes", "max-pause-seconds", "max-rto", "max-write-downtime-seconds", "measure", "member-timeout-seconds", "memory", "method", "min-score", "mode", "off-node", "on-failure", "parallel", "primary", "print-json", "profile", "queries", "query-seconds", "rate-limit", "readers", "reason", "regression-floor-seconds", "regression-percent", "routers", "rows", "schema", "schemas", "seed", "server", "servers", "settle-seconds", "since", "skip-gtid",
          "spread-members", "steady-limit-seconds", "steady-seconds", "storage", "storage-class", "survivor", "switchover-first", "tables", "timeout-seconds", "to", "transaction-seconds", "ttl", "until", "until-gtid", "version", "wait-seconds", "write-interval-ms", "writers"])'
      repositories:
        - names:
            - your-repository
          owner: your-organization
      webhook:
        endpoint: /github
        maxPayloadSize: 131072
        method: POST
        port: "12000"
      webhookSecret:
        name: tiphys-github
        key: secret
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
