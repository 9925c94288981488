# One replica with a volume. The webhook answers with an error while its pod is being replaced.
apiVersion: argoproj.io/v1alpha1
kind: EventBus
metadata:
  name: default
spec:
  jetstream:
    replicas: 1
    streamConfig: |
      replicas: 1
      maxBytes: 134217728
      maxMsgs: 50000
      maxAge: 168h
