# Network policies for the pods that Argo creates for Tiphys. They do not select MySQL pods or the pods of your own
# Workflows.
#
# Steps accept connections only from MySQL servers, on the port where restore and verify-backup serve the binlog
# archive. They can connect to DNS, to MySQL (including its admin port) and Router in this namespace, to the API server,
# and to S3. The addresses of the last two vary, so they are allowed by port: 443 and 6443 for the API server, and 80,
# 443, 7070 and 9000 for S3. `tiphys install` adds the port of your S3 server. Notifications use 443, or 25, 465 and
# 587 for e-mail. Add the port of any other destination.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-steps
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/part-of: tiphys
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
        - port: 5353 # OpenShift's DNS pods
          protocol: UDP
        - port: 5353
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
    - ports:
        - port: 25
          protocol: TCP
        - port: 465
          protocol: TCP
        - port: 587
          protocol: TCP
---
# The hook that starts new schedules connects to the API server. It accepts no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-activation
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  podSelector:
    matchLabels:
      tiphys.dev/check: schedules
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
    - ports:
        - port: 443
          protocol: TCP
        - port: 6443
          protocol: TCP
---
# The webhook accepts connections from the whole cluster, so that an ingress controller can reach it. Requests are
# authenticated by the bearer token. It can connect to DNS and the event bus.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-webhook
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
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
# The calendar updates its ConfigMap through the API server. It accepts no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-calendar
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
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
---
# The watch reads the servers' pods through the API server. It accepts no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-watch
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  podSelector:
    matchLabels:
      eventsource-name: watch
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
---
# Sensors create Workflows through the API server. They accept no connections.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-sensors
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
spec:
  podSelector:
    matchExpressions:
      - key: sensor-name
        operator: In
        values:
          - runbooks
          - calendar
          - alerts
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
---
# The event bus accepts connections from this namespace's EventSources and Sensors, and from its own replicas.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-eventbus
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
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
        - port: 5353 # OpenShift's DNS pods
          protocol: UDP
        - port: 5353
          protocol: TCP
    - to:
        - podSelector:
            matchLabels:
              eventbus-name: default
