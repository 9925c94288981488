# Masking rules for examples/shop.sql. See docs/copies.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: masks
data:
  rules.yaml: |
    shop.customers: {email: email}
    keep-types: [number, time]
