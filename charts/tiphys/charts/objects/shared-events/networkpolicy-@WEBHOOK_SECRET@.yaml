# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: '@WEBHOOK_SECRET@'
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353
          protocol: UDP
        - port: 5353
          protocol: TCP
    - ports:
        - port: 4222
          protocol: TCP
      to:
        - podSelector:
            matchLabels:
              eventbus-name: default
  ingress:
    - ports:
        - port: 12000
          protocol: TCP
  podSelector:
    matchLabels:
      eventsource-name: tiphys-@TEAM@-runbooks
  policyTypes:
    - Ingress
    - Egress
