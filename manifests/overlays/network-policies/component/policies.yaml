# Who reaches the pack's pods, and whom they reach. They name the pods that Argo makes for the pack, by Argo's labels,
# and none of a MySQL cluster: what may reach your databases is for you to say.
#
# Steps: only MySQL servers reach them, at the port where restore and verify-backup serve the binlog archive.
# They reach DNS, MySQL and Router (of any cluster of this namespace, and mysqld's
# admin port), the API server, and S3. The API server's address and that of S3 differ from cluster to cluster, so
# their ports stand here: 443 and 6443; 80, 443, 7070 and 9000. `tiphys install` adds the port of your S3 server.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-steps
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchExpressions:
      - key: workflows.argoproj.io/workflow
        operator: Exists
  policyTypes:
    - Ingress
    - Egress
  ingress:
    - from:
        - podSelector:
            matchLabels:
              component: mysqld
            matchExpressions:
              - key: mysql.oracle.com/cluster
                operator: Exists
      ports:
        - port: 3307
          protocol: TCP
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    - to:
        - podSelector:
            matchExpressions:
              - key: mysql.oracle.com/cluster
                operator: Exists
    - ports:
        - port: 80
          protocol: TCP
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
        - port: 7070
          protocol: TCP
        - port: 9000
          protocol: TCP
---
# The webhook: its port is open to the cluster, where an ingress controller comes from; the bearer token keeps the
# door. It reaches DNS and the bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-webhook
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchLabels:
      eventsource-name: runbooks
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
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
      ports:
        - port: 4222
          protocol: TCP
---
# The calendar keeps its ConfigMap through the API server; nobody reaches it.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchLabels:
      eventsource-name: calendar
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
---
# Sensors create Workflows through the API server; nobody reaches them.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-sensors
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchExpressions:
      - key: sensor-name
        operator: In
        values:
          - runbooks
          - calendar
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
---
# The bus: EventSources and Sensors of this namespace, and its own replicas.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-eventbus
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchLabels:
      eventbus-name: default
  policyTypes:
    - Ingress
    - Egress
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
  egress:
    - ports:
        - port: 53
          protocol: UDP
        - port: 53
          protocol: TCP
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
