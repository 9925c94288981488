# Three replicas with persistent volumes, on separate nodes if possible. An event that was acknowledged with 200
# survives the loss of a pod or a node.
apiVersion: argoproj.io/v1alpha1
kind: EventBus
metadata:
  name: default
spec:
  jetstream:
    replicas: 3
    streamConfig: |
      replicas: 3
      maxBytes: 134217728
      maxMsgs: 50000
      maxAge: 168h
    persistence:
      accessMode: ReadWriteOnce
      volumeSize: 5Gi
    containerTemplate:
      resources:
        requests:
          cpu: 100m
          memory: 256Mi
        limits:
          memory: 1Gi
    affinity:
      podAntiAffinity:
        preferredDuringSchedulingIgnoredDuringExecution:
          - weight: 100
            podAffinityTerm:
              topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels:
                  eventbus-name: default
