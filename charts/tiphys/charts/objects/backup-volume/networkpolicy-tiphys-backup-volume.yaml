# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
  namespace: '@NAMESPACE@'
spec:
  ingress:
    - from:
        - podSelector: {}
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app: argo-server
        - namespaceSelector: {}
          podSelector:
            matchLabels:
              app.kubernetes.io/name: argo-workflows-server
      ports:
        - port: 7070
          protocol: TCP
  podSelector:
    matchLabels:
      app.kubernetes.io/name: tiphys-backup-volume
  policyTypes:
    - Ingress
    - Egress
