# Rendered by `tiphys render` from eventsources/runbooks.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: EventSource
metadata:
  name: runbooks
spec:
  webhook:
    alertmanager:
      endpoint: /alertmanager
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    backup:
      endpoint: /backup
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    check-cluster:
      endpoint: /check-cluster
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    delete-cluster:
      endpoint: /delete-cluster
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    deploy-cluster:
      endpoint: /deploy-cluster
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    failover-drill:
      endpoint: /failover-drill
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    game-day:
      endpoint: /game-day
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    incident-report:
      endpoint: /incident-report
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    load-sample-data:
      endpoint: /load-sample-data
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    node-drain-drill:
      endpoint: /node-drain-drill
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    prune-backups:
      endpoint: /prune-backups
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    recover-table:
      endpoint: /recover-table
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    restore:
      endpoint: /restore
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    rolling-restart:
      endpoint: /rolling-restart
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    scale-cluster:
      endpoint: /scale-cluster
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    set-config:
      endpoint: /set-config
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    set-topology:
      endpoint: /set-topology
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    switch-primary:
      endpoint: /switch-primary
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    upgrade-cluster:
      endpoint: /upgrade-cluster
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
    verify-backup:
      endpoint: /verify-backup
      method: POST
      port: "12000"
      serverCertSecret:
        name: tiphys-webhook-tls
        key: tls.crt
      serverKeySecret:
        name: tiphys-webhook-tls
        key: tls.key
