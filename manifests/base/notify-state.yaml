# The problems that were reported, and the notifications that are not delivered yet (docs/notifications.md). This
# manifest has no data, so that reapplying it does not erase them.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-notify-state
  labels:
    app.kubernetes.io/part-of: tiphys
