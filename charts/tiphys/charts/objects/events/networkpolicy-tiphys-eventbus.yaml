# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-eventbus
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'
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
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - key: eventsource-name
                operator: Exists
        - podSelector:
            matchExpressions:
              - key: sensor-name
                operator: Exists
        - podSelector:
            matchLabels:
              eventbus-name: default
  podSelector:
    matchLabels:
      eventbus-name: default
  policyTypes:
    - Ingress
    - Egress
