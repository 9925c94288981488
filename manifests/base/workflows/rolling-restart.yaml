# Rendered by `tiphys render` from workflows/rolling_restart.py; change that file, not this one.
apiVersion: argoproj.io/v1alpha1
kind: WorkflowTemplate
metadata:
  name: rolling-restart
  annotations:
    tiphys.dev/about: |
      Restarts every server of a cluster, one after another: secondaries first. Then another member becomes the primary, which
      stops writes for less than a second, and the old primary restarts last. Each server must be ONLINE and have caught up
      before the next one restarts.

      The run stops if a member does not come back in time, if the quorum would be at risk, or if a disruption budget blocks a
      pod. The other servers keep working. To restart only the rest, run it again with `since`. `dry-run` shows the order.

      In a cluster of one or two servers, a restart needs `allow-outage`.
    workflows.argoproj.io/description: Restarts every server, one after another.
    workflows.argoproj.io/title: Rolling restart
  labels:
    app.kubernetes.io/part-of: tiphys
spec:
  activeDeadlineSeconds: 315360000
  arguments:
    parameters:
      - name: cluster
        description: Name of the InnoDBCluster.
      - name: method
        description: 'What to restart. pod: evict each pod, so that changes of a ConfigMap or of the pod template take effect. server: only mysqld, which is enough for SET PERSIST_ONLY.'
        enum:
          - pod
          - server
        value: pod
      - name: since
        description: 'Skip members that were restarted at this time or later. To continue a failed run, use its result since. Empty: restart all.'
        value: ''
      - name: member-timeout-seconds
        description: 'Seconds that one member may take to shut down, start and catch up. 0: the grace period of its pod, plus 600 s.'
        value: "0"
      - name: measure
        description: Let test clients write through the Router meanwhile, to measure how long writes stop and whether any are lost.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: app-url
        description: 'Address (http or https) of an application that uses the cluster. It is called ten times a second, to measure what its users notice. Empty: the address in the cluster''s annotation tiphys.dev/app-url, if there is one.'
        value: ''
      - name: app-verify-tls
        description: Whether the application's https certificate must be valid.
        enum:
          - "true"
          - "false"
        value: "true"
      - name: allow-outage
        description: Allow restarts in a cluster of one or two servers. With one, the database is down until it is back. With two, it is down if either fails meanwhile. A webhook cannot allow this.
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
  artifactGC:
    strategy: Never
  entrypoint: rolling-restart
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
            value: rolling-restart
          - key: phase
            value: '{{status}}'
      - name: tiphys_write_downtime_seconds
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''')}}'
        help: Longest time without an acknowledged write in the last run that told it, in seconds.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: rolling-restart
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''write-downtime-seconds''] ?? '''') != ''''}}'
      - name: tiphys_lost_writes
        gauge:
          realtime: false
          value: '{{=status == '''' ? '''' : (workflow.outputs?.parameters?.[''lost-writes''] ?? '''')}}'
        help: Acknowledged writes that were missing after the last run that told it.
        labels:
          - key: cluster_namespace
            value: '{{workflow.namespace}}'
          - key: cluster
            value: '{{workflow.parameters.cluster}}'
          - key: runbook
            value: rolling-restart
          - key: fault
            value: none
        when: '{{=status != '''' && (workflow.outputs?.parameters?.[''lost-writes''] ?? '''') != ''''}}'
  onExit: afterwards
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
    - name: rolling-restart
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{inputs.parameters.cluster}}"
          - "--method={{inputs.parameters.method}}"
          - "--since={{inputs.parameters.since}}"
          - "--member-timeout-seconds={{inputs.parameters.member-timeout-seconds}}"
          - "--measure={{inputs.parameters.measure}}"
          - "--app-url={{inputs.parameters.app-url}}"
          - "--app-verify-tls={{inputs.parameters.app-verify-tls}}"
          - "--allow-outage={{inputs.parameters.allow-outage}}"
          - "--dry-run={{inputs.parameters.dry-run}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - rolling-restart
        env:
          - name: TIPHYS_WORKFLOW
            value: '{{workflow.name}}'
        image: ghcr.io/tiphys/step:0.2.0
        resources:
          limits:
            memory: "2Gi"
          requests:
            cpu: "250m"
            memory: "192Mi"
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
          - name: method
          - name: since
          - name: member-timeout-seconds
          - name: measure
          - name: app-url
          - name: app-verify-tls
          - name: allow-outage
          - name: dry-run
      outputs:
        parameters:
          - name: restarted
            description: Pods that were restarted, in that order, separated by commas.
            globalName: restarted
            valueFrom:
              default: ''
              path: /tmp/outputs/restarted
          - name: write-downtime-seconds
            description: Longest time without an acknowledged write, in seconds. Empty if it was not measured.
            globalName: write-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/write-downtime-seconds
          - name: lost-writes
            description: Acknowledged writes that are missing on a member. Empty if it was not measured.
            globalName: lost-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/lost-writes
          - name: app-downtime-seconds
            description: Longest time without a good answer of the application, in seconds. Empty if none was watched.
            globalName: app-downtime-seconds
            valueFrom:
              default: ''
              path: /tmp/outputs/app-downtime-seconds
          - name: in-doubt-writes
            description: Writes whose result the client does not know.
            globalName: in-doubt-writes
            valueFrom:
              default: ''
              path: /tmp/outputs/in-doubt-writes
          - name: new-primary
            description: Pod of the primary at the end.
            globalName: new-primary
            valueFrom:
              default: ''
              path: /tmp/outputs/new-primary
          - name: since
            description: Start time of this run. To continue after a failure, run it again with this value.
            globalName: since
            valueFrom:
              default: ''
              path: /tmp/outputs/since
          - name: summary
            description: What was done, or would be done.
            globalName: summary
            valueFrom:
              default: ''
              path: /tmp/outputs/summary
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'
        limit: "3"
        retryPolicy: Always
      timeout: "87600h"
    - name: drill-undo
      activeDeadlineSeconds: 315360000
      automountServiceAccountToken: true
      container:
        args:
          - "--cluster={{inputs.parameters.cluster}}"
          - "--keep-ledger={{inputs.parameters.keep-ledger}}"
          - "--namespace={{workflow.namespace}}"
          - "--workflow={{workflow.name}}"
        command:
          - step
          - drill-undo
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
          - name: keep-ledger
      retryStrategy:
        backoff:
          duration: "2s"
          factor: "2"
          maxDuration: "87600h"
        expression: asInt(lastRetry.exitCode) in [75, 137, 143, 255] || lastRetry.status == 'Error'
        limit: "3"
        retryPolicy: Always
      timeout: "5m"
    - name: afterwards
      steps:
        - - name: drill-undo
            arguments:
              parameters:
                - name: cluster
                  value: '{{workflow.parameters.cluster}}'
                - name: keep-ledger
                  value: "false"
            template: drill-undo
  volumes:
    - name: tiphys-scratch
      emptyDir: {}
  workflowMetadata:
    annotations:
      workflows.argoproj.io/title: 'Rolling restart: {{workflow.parameters.cluster}}'
