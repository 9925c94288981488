# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: EventSource
metadata:
  name: tiphys-@TEAM@-runbooks
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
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
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /alertmanager
      maxPayloadSize: 2097152
      method: POST
      port: "12000"
    backup:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /backup
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    check-cluster:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /check-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    deploy-cluster:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /deploy-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    failover-drill:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /failover-drill
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    game-day:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /game-day
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    incident-report:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /incident-report
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    load-sample-data:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /load-sample-data
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    node-drain-drill:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /node-drain-drill
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    prune-backups:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /prune-backups
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    recover-table:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /recover-table
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    restore:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /restore
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    rolling-restart:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /rolling-restart
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    scale-cluster:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /scale-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-config:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /set-config
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-topology:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /set-topology
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    switch-primary:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /switch-primary
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    upgrade-cluster:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /upgrade-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    verify-backup:
      authSecret:
        name: '@WEBHOOK_SECRET@'
        key: token
      endpoint: /verify-backup
      maxPayloadSize: 65536
      method: POST
      port: "12000"
