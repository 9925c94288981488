# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: EventSource
metadata:
  name: tiphys-@TEAM@-watch
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  resource:
    probe:
      eventTypes:
        - ADD
        - UPDATE
      filter:
        labels:
          - key: tiphys.dev/probe
            operation: exists
            value: ''
      group: ''
      namespace: '@NAMESPACE@'
      resource: pods
      version: v1
    servers:
      eventTypes:
        - UPDATE
        - DELETE
      filter:
        labels:
          - key: component
            operation: ==
            value: mysqld
          - key: mysql.oracle.com/cluster
            operation: exists
            value: ''
          - key: mysql.oracle.com/instance-type
            operation: '!='
            value: read-replica
      group: ''
      namespace: '@NAMESPACE@'
      resource: pods
      version: v1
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
    serviceAccountName: tiphys-@TEAM@-watch
