# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: batch/v1
kind: Job
metadata:
  name: tiphys-activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-weight: "2"
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  namespace: '@NAMESPACE@'
spec:
  activeDeadlineSeconds: 600
  backoffLimit: 3
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: tiphys
        tiphys.dev/check: schedules
    spec:
      automountServiceAccountToken: true
      containers:
        - name: main
          args:
            - "--namespace=$(NAMESPACE)"
          command:
            - step
            - activate-schedules
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          image: '@IMAGE@'
          resources:
            limits:
              cpu: "1"
              memory: "512Mi"
            requests:
              cpu: "50m"
              memory: "128Mi"
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop:
                - ALL
            readOnlyRootFilesystem: true
            runAsNonRoot: true
          volumeMounts:
            - name: tiphys-scratch
              mountPath: /tmp
      restartPolicy: Never
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: tiphys-activation
      volumes:
        - name: tiphys-scratch
          emptyDir: {}
  ttlSecondsAfterFinished: 120
