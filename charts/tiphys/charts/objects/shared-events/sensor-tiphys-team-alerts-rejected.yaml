# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: Sensor
metadata:
  name: tiphys-@TEAM@-alerts-rejected
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
    tiphys.dev/team: '@NAMESPACE@'
  namespace: '@EVENTS_NAMESPACE@'
spec:
  dependencies:
    - name: bad-dispatch-alerts
      eventName: alertmanager
      eventSourceName: tiphys-@TEAM@-runbooks
      filters:
        script: return event.bad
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
      rateLimit:
        requestsPerUnit: 2
        unit: Second
      retryStrategy:
        duration: "1s"
        factor: 2
        steps: 10
      template:
        name: rejected
        conditions: bad-dispatch-alerts
        k8s:
          operation: create
          parameters:
            - dest: data
              src:
                dataKey: letter
                dependencyName: bad-dispatch-alerts
                useRawData: true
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
                template: ''
