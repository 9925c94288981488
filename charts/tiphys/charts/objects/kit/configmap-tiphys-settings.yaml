# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-settings
  annotations:
    tiphys.dev/token-scopes: ''
  labels:
    app.kubernetes.io/part-of: tiphys
    workflows.argoproj.io/configmap-type: Parameter
  namespace: '@NAMESPACE@'
data:
  max-concurrent-dry-runs: "100"
  max-concurrent-runs: "4"
  s3-checksum: crc32
  s3-kms-key-id: ''
  s3-path-style: auto
  s3-server-side-encryption: none
  s3-storage-class: ''
  s3-timeout-seconds: "45"
