# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: EventBus
metadata:
  name: default
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'
spec:
  jetstream:
    containerTemplate:
      resources:
        limits:
          cpu: "1"
          memory: "1Gi"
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
    maxPayload: "4MB"
    metricsContainerTemplate:
      resources:
        limits:
          cpu: "100m"
          memory: "128Mi"
        requests:
          cpu: "10m"
          memory: "32Mi"
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
            - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    persistence:
      accessMode: ReadWriteOnce
      volumeSize: "2Gi"
    reloaderContainerTemplate:
      resources:
        limits:
          cpu: "100m"
          memory: "128Mi"
        requests:
          cpu: "10m"
          memory: "32Mi"
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
            - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    replicas: 1
    securityContext:
      fsGroup: 65532
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    streamConfig: |
      replicas: 1
      maxBytes: 134217728
      maxMsgs: 50000
      maxAge: 168h
    version: latest
