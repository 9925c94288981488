# The fingerprint of the backup key that this installation has used. This manifest has no data, so that reapplying it
# does not erase the record.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-encryption
  labels:
    app.kubernetes.io/part-of: tiphys
