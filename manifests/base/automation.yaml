# The last scheduled backup and the recent automatic repairs of each cluster. This manifest has no data, so that
# reapplying it does not erase the records.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-automation
  labels:
    app.kubernetes.io/part-of: tiphys
