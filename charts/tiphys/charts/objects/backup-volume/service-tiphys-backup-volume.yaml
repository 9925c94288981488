# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: v1
kind: Service
metadata:
  name: tiphys-backup-volume
  labels:
    app.kubernetes.io/name: tiphys-backup-volume
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: backup-volume
  namespace: '@NAMESPACE@'
spec:
  ports:
    - name: http
      port: 7070
      targetPort: http
  selector:
    app.kubernetes.io/name: tiphys-backup-volume
