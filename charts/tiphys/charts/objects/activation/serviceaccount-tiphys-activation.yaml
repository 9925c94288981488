# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "0"
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  namespace: '@NAMESPACE@'
