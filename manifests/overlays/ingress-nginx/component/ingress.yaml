# For controllers that read ingress-nginx annotations, such as Traefik with its kubernetesIngressNGINX provider.
# ingress-nginx itself was retired in March 2026 and gets no security fixes. See docs/install.md.
# Only a snippet annotation could reject a query string, and the controller refuses those by default.
#
# Exposes the webhook over TLS, and only to the listed addresses. Replace `tiphys.example.com` and 192.0.2.0/24 with
# your own values. The certificate is in the Secret tiphys-tls. To have cert-manager create it, run:
# kubectl -n tiphys annotate ingress tiphys-webhook cert-manager.io/cluster-issuer=YOUR-ISSUER \
#   --field-manager=tiphys-admin
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: tiphys-webhook
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  annotations:
    nginx.ingress.kubernetes.io/force-ssl-redirect: "true"
    nginx.ingress.kubernetes.io/limit-rps: "5"
    nginx.ingress.kubernetes.io/proxy-body-size: 2m
    nginx.ingress.kubernetes.io/whitelist-source-range: 192.0.2.0/24
spec:
  ingressClassName: nginx
  tls:
    - hosts:
        - tiphys.example.com
      secretName: tiphys-tls
  rules:
    - host: tiphys.example.com
      http:
        paths:
          - path: /
            pathType: Prefix
            backend:
              service:
                name: runbooks-eventsource-svc
                port:
                  number: 12000
