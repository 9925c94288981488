# Rendered by `tiphys render` from the source of manifests/base; do not change this file.
apiVersion: argoproj.io/v1alpha1
kind: Sensor
metadata:
  name: calendar
  labels:
    app.kubernetes.io/part-of: tiphys
    tiphys.dev/part: events
  namespace: '@NAMESPACE@'
spec:
  dependencies:
    - name: weekly-game-day
      eventName: weekly-game-day
      eventSourceName: calendar
      transform:
        script: |
          local LIFETIME_SECONDS = 3600
          -- Sets `occasion` on a calendar event to its minute in UTC, such as 20261125-1000. eventTime is in Go's format:
          -- "2026-11-25 11:00:00.000241 +0100 CET m=+86.4". If it cannot be parsed, `occasion` stays unset and no run starts.
          -- `kind` is set only if the event is at most LIFETIME_SECONDS old, which calendar.py defines before this script.
          local time = type(event.eventTime) == "string" and event.eventTime or ""
          local y, m, d, hour, minute, second, sign, off_hour, off_minute =
            time:match("^(%d%d%d%d)%-(%d%d)%-(%d%d) (%d%d):(%d%d):(%d%d)[.%d]* ([+-])(%d%d)(%d%d)")
          if y then
            -- Convert to days since 1 March of year 0 and back. Years start in March, so that the leap day comes last.
            local year, month = tonumber(y), tonumber(m) - 3
            if month < 0 then year, month = year - 1, month + 12 end
            local days = 365 * year + math.floor(year / 4) - math.floor(year / 100) + math.floor(year / 400)
              + math.floor((153 * month + 2) / 5) + tonumber(d) - 1
            local offset = tonumber(off_hour) * 60 + tonumber(off_minute)
            if sign == "-" then offset = -offset end
            local minutes = days * 1440 + tonumber(hour) * 60 + tonumber(minute) - offset
            local days_before_1970 = 719468
            local age = os.time() - (minutes - days_before_1970 * 1440) * 60 - tonumber(second)
            event.expired = tostring(age > LIFETIME_SECONDS)
            if age <= LIFETIME_SECONDS then event.kind = "Workflow" end
            days = math.floor(minutes / 1440)
            minutes = minutes - days * 1440
            local era = math.floor(days / 146097)
            local day_of_era = days - era * 146097
            local year_of_era = math.floor((day_of_era - math.floor(day_of_era / 1460) + math.floor(day_of_era / 36524)
              - math.floor(day_of_era / 146096)) / 365)
            local day = day_of_era - (365 * year_of_era + math.floor(year_of_era / 4) - math.floor(year_of_era / 100))
            month = math.floor((5 * day + 2) / 153)
            day = day - math.floor((153 * month + 2) / 5) + 1
            year = era * 400 + year_of_era
            month = month + 3
            if month > 12 then year, month = year + 1, month - 12 end
            event.occasion = string.format("%04d%02d%02d-%02d%02d", year, month, day, math.floor(minutes / 60), minutes % 60)
          end
          return event
    - name: probe
      eventName: probe
      eventSourceName: watch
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
    serviceAccountName: tiphys-events
  triggers:
    - atLeastOnce: true
      dlqTrigger:
        atLeastOnce: true
        retryStrategy:
          duration: "1s"
          factor: 2
          steps: 10
        template:
          name: undelivered-start-game-days
          conditions: weekly-game-day
          k8s:
            operation: create
            parameters:
              - dest: data.workflow
                operation: append
                src:
                  dataKey: occasion
                  dependencyName: weekly-game-day
              - dest: data.expired
                src:
                  dataKey: expired
                  dependencyName: weekly-game-day
            source:
              resource:
                apiVersion: v1
                kind: ConfigMap
                metadata:
                  generateName: undelivered-
                  labels:
                    tiphys.dev/undelivered: calendar
                data:
                  template: start-game-days
                  workflow: start-game-days-
      rateLimit:
        requestsPerUnit: 5
        unit: Second
      retryStrategy:
        duration: "500ms"
        factor: 2
        steps: 3
      template:
        name: weekly-game-day
        conditions: weekly-game-day
        k8s:
          operation: create
          parameters:
            - dest: metadata.name
              operation: append
              src:
                dataKey: occasion
                dependencyName: weekly-game-day
            - dest: kind
              src:
                dataKey: kind
                dependencyName: weekly-game-day
          source:
            resource:
              apiVersion: argoproj.io/v1alpha1
              kind: Workflow
              metadata:
                name: start-game-days-
                labels:
                  tiphys.dev/trigger: calendar
              spec:
                workflowTemplateRef:
                  name: start-game-days
    - template:
        name: probe
        conditions: probe
        k8s:
          operation: patch
          parameters:
            - dest: data.calendar
              src:
                dataKey: body.metadata.labels.tiphys\.dev/probe
                dependencyName: probe
          source:
            resource:
              apiVersion: v1
              kind: ConfigMap
              metadata:
                name: tiphys-probe
