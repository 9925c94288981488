# Stores the reports and artifacts of runs on an S3 server, for manifests/kit. Fill in your own values and apply this
# file once in the kit's namespace. Other Workflows in the namespace do not use this repository.
apiVersion: v1
kind: Secret
metadata:
  name: tiphys-s3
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
  name: tiphys-artifacts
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
