# Rendered by `tiphys render` from workflows/prune_backups.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: prune-backups
  annotations:
    tiphys.dev/about: |
      Removes the backups of a cluster that no rule keeps, and the remains of interrupted ones. By default it is a dry run: it
      only shows what would be removed, and which rule keeps the others.

      These backups always stay: the newest one, the newest with a verification that passed, the newest without one that
      failed, and any that is being read. For empty rules, the cluster's annotation `tiphys.dev/prune-backups` counts (such as
      `keep-daily=14 keep-monthly=12`), else the defaults.

      Archived binlogs from before the oldest kept backup are removed too. A run waits only for other pruning of the same
      cluster, and backups, restores and drills do not wait for it.
    workflows.argoproj.io/description: Removes the backups that no rule keeps.
    workflows.argoproj.io/title: Prune backups
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Name of the InnoDBCluster.
      - name: keep-last
        description: 'Keep this many of the newest backups. Empty: as set on the cluster, else 3.'
        value: ''
      - name: keep-daily
        description: 'Keep the newest backup of each day, for this many days. Empty: as set on the cluster, else 7.'
        value: ''
      - name: keep-weekly
        description: 'Keep the newest backup of each week, for this many weeks. Empty: as set on the cluster, else 4.'
        value: ''
      - name: keep-monthly
        description: 'Keep the newest backup of each month, for this many months. Empty: as set on the cluster, else 6.'
        value: ''
      - name: max-age-days
        description: 'Remove backups that are older than this, even if a rule above keeps them. 0: no limit. Empty: as set on the cluster, else 0.'
        value: ''
      - name: max-count
        description: 'Keep at most this many backups, even if the rules above keep more. 0: no limit. Empty: as set on the cluster, else 0.'
        value: ''
      - name: dry-run
        description: Only show what would be removed, and which rule keeps the others.
        enum:
          - "true"
          - "false"
        value: "true"
  artifactGC:
    strategy: Never
  entrypoint: prune-backups
  metrics:
    prometheus:
      - name: tiphys_runs_total
        counter:
          value: "1"
        help: Runs that came to an end.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: prune-backups
          - key: phase
            value: '{{status}}'
  podSpecPatch: '{"initContainers": [{"name": "init", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}], "containers": [{"name": "wait", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}]}'
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: tiphys-backups
  synchronization:
    mutexes:
      - name: prune-backups-{{workflow.parameters.cluster}}
    semaphores:
      - configMapKeyRef:
          name: tiphys-settings
          key: max-concurrent-runs
  templates:
    - name: prune-backups
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{inputs.parameters.cluster}}"
          - "--keep-last={{inputs.parameters.keep-last}}"
          - "--keep-daily={{inputs.parameters.keep-daily}}"
          - "--keep-weekly={{inputs.parameters.keep-weekly}}"
          - "--keep-monthly={{inputs.parameters.keep-monthly}}"
          - "--max-age-days={{inputs.parameters.max-age-days}}"
          - "--max-count={{inputs.parameters.max-count}}"
          - "--dry-run={{inputs.parameters.dry-run}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - prune-backups
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
          - name: S3_BUCKET
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: bucket
          - name: S3_ENDPOINT
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: endpoint
                optional: true
          - name: S3_REGION
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: region
                optional: true
          - name: AWS_ACCESS_KEY_ID
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: accessKey
                optional: true
          - name: AWS_SECRET_ACCESS_KEY
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: secretKey
                optional: true
          - name: AWS_SESSION_TOKEN
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: sessionToken
                optional: true
          - name: S3_PROFILE
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: profile
                optional: true
          - name: S3_CREDENTIALS
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: credentials
                optional: true
          - name: S3_CA_BUNDLE
            valueFrom:
              secretKeyRef:
                name: tiphys-s3
                key: caBundle
                optional: true
          - name: S3_PATH_STYLE
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-path-style
                optional: true
          - name: S3_SERVER_SIDE_ENCRYPTION
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-server-side-encryption
                optional: true
          - name: S3_KMS_KEY_ID
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-kms-key-id
                optional: true
          - name: S3_STORAGE_CLASS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-storage-class
                optional: true
          - name: S3_CHECKSUM
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-checksum
                optional: true
          - name: S3_TIMEOUT_SECONDS
            valueFrom:
              configMapKeyRef:
                name: tiphys-settings
                key: s3-timeout-seconds
                optional: true
        image: ghcr.io/tiphys/step:0.2.0
        resources:
          limits:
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
      inputs:
        parameters:
          - name: cluster
          - name: keep-last
          - name: keep-daily
          - name: keep-weekly
          - name: keep-monthly
          - name: max-age-days
          - name: max-count
          - name: dry-run
      outputs:
        artifacts:
          - name: report-json
            archive:
              none: {}
            optional: true
            path: /tmp/outputs/report.json
            s3:
              key: runs/{{workflow.name}}/{{workflow.uid}}/report.json
        parameters:
          - name: removed
            description: Backups that were removed, or would be in a dry run.
            globalName: removed
            valueFrom:
              default: ''
              path: /tmp/outputs/removed
          - name: kept
            description: Backups that stay.
            globalName: kept
            valueFrom:
              default: ''
              path: /tmp/outputs/kept
          - name: leftovers
            description: Unfinished backups and lost uploads that were removed, or would be.
            globalName: leftovers
            valueFrom:
              default: ''
              path: /tmp/outputs/leftovers
          - name: bytes
            description: Bytes that were freed, or would be, binlogs included.
            globalName: bytes
            valueFrom:
              default: ''
              path: /tmp/outputs/bytes
          - name: plan
            description: Summary in one line.
            globalName: plan
            valueFrom:
              default: ''
              path: /tmp/outputs/plan
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
  volumes:
    - name: tiphys-scratch
      emptyDir: {}
  workflowMetadata:
    annotations:
      workflows.argoproj.io/title: 'Prune backups: {{workflow.parameters.cluster}}'
