# The limits of runbooks that have slots of their own, and do not count against max-concurrent-runs. Argo fails a run if
# its key is missing, so they are not in tiphys-settings, which an upgrade may leave as it is.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-slots
  labels:
    app.kubernetes.io/part-of: tiphys
data:
  # Maximum number of concurrent runs of verify-backup. Each has a scratch cluster.
  max-concurrent-verifications: "4"
