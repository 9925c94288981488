# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-@TEAM@-watch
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
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
  ingress: []
  podSelector:
    matchLabels:
      eventsource-name: tiphys-@TEAM@-watch
  policyTypes:
    - Ingress
    - Egress
