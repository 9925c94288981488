# The GitHub endpoint accepts connections from the whole cluster, so that an ingress controller can reach it. Requests
# are authenticated by their signature. It can connect to DNS and the event bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-github
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  podSelector:
    matchLabels:
      eventsource-name: github
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - ports:
        - port: 12000
          protocol: TCP
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353 # OpenShift's DNS pods
          protocol: UDP
        - port: 5353
          protocol: TCP
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
      ports:
        - port: 4222
          protocol: TCP
---
# The GitHub Sensor can connect to DNS, the event bus and the API server. It accepts no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-github-sensor
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  podSelector:
    matchLabels:
      sensor-name: github
  policyTypes:
    - Ingress
    - Egress
  ingress: []
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
        - port: 5353 # OpenShift's DNS pods
          protocol: UDP
        - port: 5353
          protocol: TCP
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
      ports:
        - port: 4222
          protocol: TCP
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
