# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: tiphys-steps
  labels:
    app.kubernetes.io/part-of: tiphys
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
  ingress:
    - from:
        - podSelector:
            matchExpressions:
              - key: mysql.oracle.com/cluster
                operator: Exists
            matchLabels:
              component: mysqld
      ports:
        - port: 3307
          protocol: TCP
  podSelector:
    matchExpressions:
      - key: workflows.argoproj.io/workflow
        operator: Exists
    matchLabels:
      app.kubernetes.io/part-of: tiphys
  policyTypes:
    - Ingress
    - Egress
