# Stores the reports and artifacts of runs on an S3 server, for manifests/base and the overlays. Fill in your own values
# and apply this file once. It sets the default for all Workflows in the namespace. For manifests/kit, use
# kit-artifact-repository.yaml instead.
apiVersion: v1
kind: Secret
metadata:
  name: tiphys-s3
  namespace: tiphys
stringData:
  accessKey: CHANGE-ME
  secretKey: CHANGE-ME
  endpoint: https://s3.example.com
  region: eu-central-1
  bucket: tiphys
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: artifact-repositories
  namespace: tiphys
  annotations:
    workflows.argoproj.io/default-artifact-repository: default
data:
  default: |
    s3:
      bucket: tiphys
      endpoint: s3.example.com
      insecure: false
      region: eu-central-1
      keyFormat: runs/{{workflow.name}}/{{pod.name}}
      # With s3-server-side-encryption in tiphys-settings, add the following. Omit kmsKeyId for AES256.
      # encryptionOptions: {enableEncryption: true, kmsKeyId: YOUR-KEY}
      accessKeySecret:
        name: tiphys-s3
        key: accessKey
      secretKeySecret:
        name: tiphys-s3
        key: secretKey
