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
        name: tiphys-webhook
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
    deploy-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /deploy-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    failover-drill:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /failover-drill
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    game-day:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /game-day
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
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    node-drain-drill:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /node-drain-drill
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    prune-backups:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /prune-backups
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    recover-table:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /recover-table
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    restore:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /restore
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    rolling-restart:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /rolling-restart
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    scale-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /scale-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-config:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /set-config
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    set-topology:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /set-topology
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    switch-primary:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /switch-primary
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    upgrade-cluster:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /upgrade-cluster
      maxPayloadSize: 65536
      method: POST
      port: "12000"
    verify-backup:
      authSecret:
        name: tiphys-webhook
        key: token
      endpoint: /verify-backup
      maxPayloadSize: 65536
      method: POST
      port: "12000"
