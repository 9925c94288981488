# Kustomize sets this object's namespace, and names/ copies it from there. The object is not part of the output.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-namespace-source
  annotations:
    config.kubernetes.io/local-config: "true"
  labels:
    tiphys.dev/part: nodes
data:
  placeholder: NAMESPACE
