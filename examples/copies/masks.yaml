# Masking rules for examples/shop.sql. See docs/copies.md.
apiVersion: v1
kind: ConfigMap
metadata:
  name: masks
data:
  rules.yaml: |
    shop.customers: {id: keep, email: email}
    shop.orders: {id: keep, customer: keep, total: keep}
