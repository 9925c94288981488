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
