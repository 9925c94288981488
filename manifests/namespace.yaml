# `tiphys install` creates this Namespace. It also holds the databases, so no kustomization may list it, and Argo CD,
# Flux and Helm must never prune or delete it.
apiVersion: v1
kind: Namespace
metadata:
  name: tiphys
  annotations:
    argocd.argoproj.io/sync-options: Prune=false,Delete=false
    helm.sh/resource-policy: keep
    kustomize.toolkit.fluxcd.io/prune: disabled
  labels:
    app.kubernetes.io/part-of: tiphys
