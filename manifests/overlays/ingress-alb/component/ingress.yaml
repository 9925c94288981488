# Exposes the webhook through an AWS Application Load Balancer, over TLS and only to the listed addresses. Replace
# `tiphys.example.com` and 192.0.2.0/24 with your own values. The load balancer finds the certificate in AWS Certificate
# Manager by host name.
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: tiphys-webhook
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  annotations:
    # The webhook would ignore a query string such as ?dry-run=true, so the load balancer rejects it.
    alb.ingress.kubernetes.io/actions.reject-query: >-
      {"type": "fixed-response", "fixedResponseConfig": {"statusCode": "400", "contentType": "text/plain",
      "messageBody": "A query string is not allowed. Put the parameters in the JSON body."}}
    alb.ingress.kubernetes.io/conditions.reject-query: >-
      [{"field": "query-string", "queryStringConfig": {"values": [{"value": "?*"}]}}]
    alb.ingress.kubernetes.io/healthcheck-path: /health
    alb.ingress.kubernetes.io/inbound-cidrs: 192.0.2.0/24
    alb.ingress.kubernetes.io/listen-ports: '[{"HTTPS": 443}]'
    alb.ingress.kubernetes.io/scheme: internet-facing
    alb.ingress.kubernetes.io/ssl-policy: ELBSecurityPolicy-TLS13-1-2-2021-06
    alb.ingress.kubernetes.io/target-type: ip
spec:
  ingressClassName: alb
  tls:
    - hosts:
        - tiphys.example.com
  rules:
    - host: tiphys.example.com
      http:
        paths:
          # The controller keeps the order of equal paths, so this rule must be first.
          - path: /
            pathType: Prefix
            backend:
              service:
                name: reject-query
                port:
                  name: use-annotation
          - path: /
            pathType: Prefix
            backend:
              service:
                name: runbooks-eventsource-svc
                port:
                  number: 12000
