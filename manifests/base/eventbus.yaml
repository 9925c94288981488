# Argo Events uses the bus named "default". This one has a single replica, so that it fits on one node. The overlay
# `production` has three.
apiVersion: argoproj.io/v1alpha1
kind: EventBus
metadata:
  name: default
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  jetstream:
    # The only version that all Argo Events releases and the Helm chart list. 2.10.29 was added in 1.9.10, but not to
    # the chart.
    version: latest
    replicas: 1
    # The default of 1MB is too small for a request with 500 alerts from Grafana.
    maxPayload: 4MB
    # Above each limit, the stream discards its oldest events. The defaults depend on the controller's configuration.
    # Argo Events reads maxBytes only as a plain number.
    streamConfig: |
      replicas: 1
      maxBytes: 134217728
      maxMsgs: 50000
      maxAge: 168h
    # Without a volume, the streams are lost with the pod, and running EventSources and Sensors do not recreate them.
    persistence:
      accessMode: ReadWriteOnce
      volumeSize: 2Gi
    # The same security context as for step pods, which meets the restricted Pod Security level.
    securityContext:
      fsGroup: 65532
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile: {type: RuntimeDefault}
    containerTemplate:
      resources: {requests: {cpu: 50m, memory: 64Mi}, limits: {cpu: "1", memory: 1Gi}}
      securityContext: &container
        allowPrivilegeEscalation: false
        capabilities: {drop: [ALL]}
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    metricsContainerTemplate:
      resources: &beside {requests: {cpu: 10m, memory: 32Mi}, limits: {cpu: 100m, memory: 128Mi}}
      securityContext: *container
    reloaderContainerTemplate:
      resources: *beside
      securityContext: *container
