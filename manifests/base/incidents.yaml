# The latest run that an alert or a failure started for each cluster, so that one incident starts one run. This manifest
# has no data, so that reapplying it does not erase the records.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-incidents
  labels:
    app.kubernetes.io/part-of: tiphys
