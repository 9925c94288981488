# Rendered by `tiphys render` from workflows/scale_cluster.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: scale-cluster
  annotations:
    tiphys.dev/about: |
      Changes the number of servers and Routers of a cluster, one server at a time. If the primary has to go, another member
      becomes the primary first, which stops writes for about half a second.

      Changes that would break the quorum are refused. `dry-run` only shows the plan.
    workflows.argoproj.io/description: Adds or removes servers and Routers, one at a time.
    workflows.argoproj.io/title: Scale cluster
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Name of the InnoDBCluster.
      - name: servers
        description: 'New number of MySQL servers. Empty: no change.'
        value: ''
      - name: routers
        description: 'New number of Routers. Empty: no change.'
        value: ''
      - name: delete-claims
        description: Delete the volumes of the servers that are no longer needed, with their data. Otherwise they are kept.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: allow-outage
        description: Remove servers even if not all members are ONLINE, or remove the last Router. The quorum is kept in any case.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: dry-run
        description: Only show the plan; change nothing. It fails if the run itself would be refused.
        enum:
          - "true"
          - "false"
        value: "false"
      - name: timeout-seconds
        description: Seconds to wait for each server that is added or removed.
        value: "900"
  artifactGC:
    strategy: Never
  entrypoint: scale-cluster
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
            value: scale-cluster
          - key: phase
            value: '{{status}}'
  podSpecPatch: '{"initContainers": [{"name": "init", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}], "containers": [{"name": "wait", "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}, "readOnlyRootFilesystem": true, "runAsNonRoot": true}}]}'
  securityContext:
    runAsGroup: 65532
    runAsNonRoot: true
    runAsUser: 65532
    seccompProfile:
      type: RuntimeDefault
  serviceAccountName: tiphys-runbooks
  synchronization:
    mutexes:
      - name: cluster-{{workflow.parameters.cluster}}
    semaphores:
      - configMapKeyRef:
          name: tiphys-settings
          key: max-concurrent-runs
  templates:
    - name: scale-cluster
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{inputs.parameters.cluster}}"
          - "--servers={{inputs.parameters.servers}}"
          - "--routers={{inputs.parameters.routers}}"
          - "--delete-claims={{inputs.parameters.delete-claims}}"
          - "--allow-outage={{inputs.parameters.allow-outage}}"
          - "--dry-run={{inputs.parameters.dry-run}}"
          - "--timeout-seconds={{inputs.parameters.timeout-seconds}}"
          - "--namespace={{workflow.namespace}}"
        command:
          - step
          - scale-cluster
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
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
          - name: servers
          - name: routers
          - name: delete-claims
          - name: allow-outage
          - name: dry-run
          - name: timeout-seconds
      outputs:
        parameters:
          - name: servers-before
            description: Number of servers before.
            globalName: servers-before
            valueFrom:
              default: ''
              path: /tmp/outputs/servers-before
          - name: servers-after
            description: Number of servers after.
            globalName: servers-after
            valueFrom:
              default: ''
              path: /tmp/outputs/servers-after
          - name: routers-before
            description: Number of Routers before.
            globalName: routers-before
            valueFrom:
              default: ''
              path: /tmp/outputs/routers-before
          - name: routers-after
            description: Number of Routers after.
            globalName: routers-after
            valueFrom:
              default: ''
              path: /tmp/outputs/routers-after
          - name: primary
            description: Pod of the primary at the end.
            globalName: primary
            valueFrom:
              default: ''
              path: /tmp/outputs/primary
          - name: plan
            description: The actions, separated by semicolons. A dry run adds refusals and warnings.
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
      workflows.argoproj.io/title: 'Scale cluster: {{workflow.parameters.cluster}}'
