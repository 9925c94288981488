# Runs the stand-in for Oracle's operator in a Kubernetes cluster, for tests and trials. See
# images/mysql-local/README.md. Apply namespace.yaml first, and crds/ if Oracle's CRDs are not installed. Do not apply
# this if Oracle's operator is running, because the two operators would conflict.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: mysql-local
resources:
  - roles.yaml
  - operator.yaml
