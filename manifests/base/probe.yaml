# The hourly check sends a test event, and each Sensor records here when it last received one (docs/webhook.md). This
# manifest has no data, so that reapplying it does not erase the records.
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-probe
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
