# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: Sensor
metadata:
  name: tiphys-@TEAM@-alerts
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  dependencies:
    - name: dispatch-alerts
      eventName: alertmanager
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: |
          reason = event.problem
          return event.body ~= nil
      transform:
        script: |
          -- Reduces a payload of Alertmanager or Grafana to the parameters of dispatch-alerts (see steps/runbooks/dispatch_alerts/payload.py).
          -- The result has no `body` if no alert is firing for a pod, a StatefulSet or a data volume.

          -- The value appears twice in the pod's template, which Argo passes in a variable of at most 128 KiB.
          local BUDGET = 48 * 1024

          local payload = event.body
          if type(payload) ~= "table" or type(payload.alerts) ~= "table" then
            local problem = "the body has no list `alerts`; expected the webhook payload of Alertmanager or Grafana"
            return {problem = problem, bad = true, letter = {template = "dispatch-alerts", reason = problem}}
          end

          -- Percent-encoding leaves no braces for Argo to expand, and no separators.
          local function field(value, longest)
            if type(value) ~= "string" then return "" end
            local text = value:sub(1, longest):gsub("[^A-Za-z0-9_.:+%-]", function(character)
              return string.format("%%%02X", character:byte())
            end)
            return text
          end

          local entries, by_key, newest = {}, {}, {}
          for _, alert in ipairs(payload.alerts) do
            if type(alert) == "table" and alert.status == "firing" and type(alert.labels) == "table" then
              local labels = alert.labels
              local namespace, pod, set = field(labels.namespace, 64), field(labels.pod, 64), field(labels.statefulset, 64)
              -- The claim of a server is named after its pod. The label `pod` of such an alert may name the exporter's pod.
              pod = field(labels.persistentvolumeclaim, 72):match("^datadir%-(.+%-%d+)$") or pod
              if namespace ~= "" and pod .. set ~= "" then
                local target = namespace .. "," .. pod .. "," .. set
                local key = target .. "," .. field(labels.alertname, 200)
                local entry = by_key[key]
                if not entry then
                  entry = {key = key, target = target, start = "", count = 0}
                  by_key[key] = entry
                  entries[#entries + 1] = entry
                end
                -- One sender uses one time format, so its times can be compared as strings.
                local start = field(alert.startsAt, 40)
                if start > entry.start then entry.start = start end
                entry.count = entry.count + 1
                if not newest[target] or entry.start > newest[target].start then newest[target] = entry end
              end
            end
          end
          if #entries == 0 then return {ignored = true} end

          -- The first pass takes the newest alert of each target, so that a storm about one pod cannot displace the others.
          local list, omitted = "", 0
          for pass = 1, 2 do
            for _, entry in ipairs(entries) do
              if (newest[entry.target] == entry) == (pass == 1) then
                local text = entry.key .. "," .. entry.start .. "," .. entry.count .. ";"
                if #list + #text <= BUDGET then list = list .. text else omitted = omitted + entry.count end
              end
            end
          end
          local truncated = payload.truncatedAlerts
          if type(truncated) == "number" and truncated > 0 and truncated < 1e9 then omitted = omitted + math.floor(truncated) end
          return {run = "", body = {alerts = list, omitted = tostring(omitted)}}
    - name: dispatch-failure
      eventName: servers
      eventSourceName: tiphys-@TEAM@-watch
      filters:
        script: |
          reason = event.problem
          return event.body ~= nil
      transform:
        script: |
          -- Reduces a change of a server's pod to the parameters of dispatch-failure. The result has no `body` unless the change
          -- is the first sign of a failure. The operator's role labels are not used, because they change minutes later.

          local function find(pod, list, key, name)
            for _, item in ipairs((pod.status or {})[list] or {}) do
              if item[key] == name then return item end
            end
            return {}
          end
          local function condition(pod, name) return find(pod, "conditions", "type", name) end
          local function holds(pod, name) return condition(pod, name).status == "True" end
          local function server(pod) return find(pod, "containerStatuses", "name", "mysql") end
          local function is_running(pod) return (server(pod).state or {}).running ~= nil end

          local MEMBER = "mysql.oracle.com/ready"
          local new = event.body
          local old = event.oldBody or new
          local was_ready = holds(old, "Ready")
          -- The operator adds this condition when it starts to join the server to the group.
          local was_known = was_ready or condition(old, MEMBER).status ~= nil

          local function failure(change, at, grace)
            local ready_since = was_ready and condition(old, "Ready").lastTransitionTime or ""
            return {run = "", body = {
              pod = new.metadata.name, change = change, at = at or "", ["grace-seconds"] = tostring(grace or 0),
              ["ready-since"] = ready_since,
            }}
          end

          local function deletion()
            local change = holds(new, "DisruptionTarget") and "evicted" or "deleted"
            return failure(change, new.metadata.deletionTimestamp, new.metadata.deletionGracePeriodSeconds)
          end

          if event.type == "DELETE" then
            -- After a graceful deletion the server has stopped, and the start of the deletion has already been reported.
            if was_ready and is_running(new) then return deletion() end
          elseif old.metadata.uid ~= new.metadata.uid then
            -- The pod was replaced while the watch was interrupted.
            if was_known and not old.metadata.deletionTimestamp then return failure("deleted", new.metadata.creationTimestamp) end
          elseif new.metadata.deletionTimestamp then
            if was_known and not old.metadata.deletionTimestamp then return deletion() end
          elseif is_running(old) and (not is_running(new) or (server(new).restartCount or 0) > (server(old).restartCount or 0)) then
            local exit = (server(new).state or {}).terminated or (server(new).lastState or {}).terminated or {}
            -- A server that is joining exits with code 0 after it has cloned the data.
            if was_ready or holds(old, MEMBER) or (was_known and exit.exitCode ~= 0) then
              return failure("stopped", exit.finishedAt)
            end
          elseif was_ready and not holds(new, "Ready") and holds(new, "ContainersReady") then
            -- Without a kubelet, the node controller changes only the condition Ready.
            for _, gate in ipairs((new.spec or {}).readinessGates or {}) do
              if not holds(new, gate.conditionType) then return {ignored = true} end
            end
            return failure("node-lost", condition(new, "Ready").lastTransitionTime)
          end
          return {ignored = true}
    - name: probe
      eventName: probe
      eventSourceName: tiphys-@TEAM@-watch
  template:
    container:
      resources:
        limits:
          cpu: "500m"
          memory: "256Mi"
        requests:
          cpu: "50m"
          memory: "64Mi"
      securityContext:
        allowPrivilegeEscalation: false
        capabilities:
          drop:
            - ALL
        readOnlyRootFilesystem: true
        runAsNonRoot: true
    securityContext:
      runAsGroup: 65532
      runAsNonRoot: true
      runAsUser: 65532
      seccompProfile:
        type: RuntimeDefault
    serviceAccountName: tiphys-@TEAM@-events
  triggers:
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-dispatch-alerts
          conditions: dispatch-alerts
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: dispatch-alerts
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: dispatch-alerts
              - dest: data.expired
                src:
                  contextTemplate: '{{now.After (toDate `2006-01-02T15:04:05Z07:00` .Input.time | dateModify `3600s`)}}'
                  dependencyName: dispatch-alerts
            source:
              resource:
                apiVersion: v1
                kind: ConfigMap
                metadata:
                  generateName: undelivered-
                  labels:
                    tiphys.dev/undelivered: alertmanager
                  namespace: '@NAMESPACE@'
                data:
                  defaults: '{"omitted": "0"}'
                  template: dispatch-alerts
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: dispatch-alerts
        conditions: dispatch-alerts
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.alerts
                dependencyName: dispatch-alerts
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.omitted
                dependencyName: dispatch-alerts
                value: "0"
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: dispatch-alerts
            - dest: kind
              src:
                contextTemplate: '{{if not (now.After (toDate `2006-01-02T15:04:05Z07:00` .Input.time | dateModify `3600s`))}}Workflow{{end}}'
                dependencyName: dispatch-alerts
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: dispatch-alerts-
                labels:
                  tiphys.dev/template: dispatch-alerts
                  tiphys.dev/trigger: alertmanager
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: alerts
                    - name: omitted
                workflowTemplateRef:
                  name: dispatch-alerts
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-dispatch-failure
          conditions: dispatch-failure
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                src:
                  dataKey: run
                  dependencyName: dispatch-failure
              - dest: data.parameters
                src:
                  dataKey: body
                  dependencyName: dispatch-failure
            source:
              resource:
                apiVersion: v1
                kind: ConfigMap
                metadata:
                  generateName: undelivered-
                  labels:
                    tiphys.dev/undelivered: watch
                  namespace: '@NAMESPACE@'
                data:
                  defaults: '{"at": "", "grace-seconds": "0", "ready-since": ""}'
                  template: dispatch-failure
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: dispatch-failure
        conditions: dispatch-failure
        k8s:
          operation: create
          parameters:
            - dest: spec.arguments.parameters.0.value
              src:
                dataKey: body.pod
                dependencyName: dispatch-failure
            - dest: spec.arguments.parameters.1.value
              src:
                dataKey: body.change
                dependencyName: dispatch-failure
            - dest: spec.arguments.parameters.2.value
              src:
                dataKey: body.at
                dependencyName: dispatch-failure
                value: ''
            - dest: spec.arguments.parameters.3.value
              src:
                dataKey: body.grace-seconds
                dependencyName: dispatch-failure
                value: "0"
            - dest: spec.arguments.parameters.4.value
              src:
                dataKey: body.ready-since
                dependencyName: dispatch-failure
                value: ''
            - dest: metadata.name
              src:
                dataKey: run
                dependencyName: dispatch-failure
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                generateName: dispatch-failure-
                labels:
                  tiphys.dev/template: dispatch-failure
                  tiphys.dev/trigger: watch
                namespace: '@NAMESPACE@'
              spec:
                arguments:
                  parameters:
                    - name: pod
                    - name: change
                    - name: at
                    - name: grace-seconds
                    - name: ready-since
                workflowTemplateRef:
                  name: dispatch-failure
    - template:
        name: probe
        conditions: probe
        k8s:
          operation: patch
          parameters:
            - dest: data.alerts
              src:
                dataKey: body.metadata.labels.tiphys\.dev/probe
                dependencyName: probe
          source:
            resource:
              apiVersion: v1
              kind: ConfigMap
              metadata:
                name: tiphys-probe
                namespace: '@NAMESPACE@'
