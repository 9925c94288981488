{{- /* A drain evicts one replica at a time, so the bus keeps its quorum. */}}
{{- $replicas := dig "replicas" 1 (.Values.eventBus | default dict) | int }}
{{- if and .Values.events.enabled (not .Values.events.namespace) (gt $replicas 1) }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: tiphys-eventbus
  namespace: {{ quote .Release.Namespace }}
  labels: {{ set (include "tiphys.labels" . | fromJson) "tiphys.dev/part" "events" | toJson }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      eventbus-name: default
{{- end }}
