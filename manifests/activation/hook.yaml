# Argo ignores a CronWorkflow that it saw before its template, until something writes to it. This Job does so.
# Argo CD runs these Helm hooks in its PostSync phase, also from Kustomize. Both delete them after the Job has succeeded.
apiVersion: v1
kind: ServiceAccount
metadata:
  name: tiphys-activation
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
---
apiVersion: rbac.authorization.k8s.io/v1
kind: Role
metadata:
  name: tiphys-activation
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "0"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
rules:
  - apiGroups: ["argoproj.io"]
    resources: ["cronworkflows"]
    resourceNames:
      - check-all-clusters
      - daily-prune-backups
      - nightly-backup
      - reap
      - schedule-binlogs
      - weekly-compare-members
      - weekly-game-day
      - weekly-verify-backup
    verbs: ["get", "patch"]
  - apiGroups: ["argoproj.io"]
    resources: ["workflowtemplates"]
    verbs: ["get"]
  # A test run shows that Argo has loaded a template.
  - apiGroups: ["argoproj.io"]
    resources: ["workflows"]
    verbs: ["create", "get", "delete"]
---
apiVersion: rbac.authorization.k8s.io/v1
kind: RoleBinding
metadata:
  name: tiphys-activation
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "1"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
roleRef:
  apiGroup: rbac.authorization.k8s.io
  kind: Role
  name: tiphys-activation
subjects:
  - kind: ServiceAccount
    name: tiphys-activation
---
apiVersion: batch/v1
kind: Job
metadata:
  name: tiphys-activation
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: activation
  annotations:
    helm.sh/hook: post-install,post-upgrade
    helm.sh/hook-weight: "2"
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  activeDeadlineSeconds: 600
  backoffLimit: 3
  # kubectl does not delete hooks, and cannot change the image of an existing Job.
  ttlSecondsAfterFinished: 120
  template:
    metadata:
      labels:
        app.kubernetes.io/part-of: tiphys
        tiphys.dev/check: schedules
    spec:
      serviceAccountName: tiphys-activation
      automountServiceAccountToken: true
      restartPolicy: Never
      securityContext:
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: main
          image: registry.invalid/tiphys/step:0.11.0
          command: ["step", "activate-schedules"]
          args: ["--namespace=$(NAMESPACE)"]
          env:
            - name: NAMESPACE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.namespace
          resources:
            limits:
              cpu: "1"
              memory: 512Mi
            requests:
              cpu: 50m
              memory: 128Mi
          securityContext:
            allowPrivilegeEscalation: false
            capabilities:
              drop: ["ALL"]
            readOnlyRootFilesystem: true
            runAsNonRoot: true
          volumeMounts:
            - name: tiphys-scratch
              mountPath: /tmp
      volumes:
        - name: tiphys-scratch
          emptyDir: {}
