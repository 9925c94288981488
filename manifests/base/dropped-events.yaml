# reap counts here the dead letters that it deletes because of its limits (docs/webhook.md). This manifest has no data,
# so that reapplying it does not erase the count.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-dropped-events
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
