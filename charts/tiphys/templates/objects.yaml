{{- include "tiphys.checkValues" . }}
{{- include "tiphys.defaultTokenScopes" . }}
{{- $folders := list "kit" }}
{{- if .Values.nodePermissions.enabled }}
  {{- $folders = append $folders "nodes" }}
{{- end }}
{{- if .Values.events.enabled }}
  {{- $folders = append $folders (ternary "events" "shared-events" (empty .Values.events.namespace)) }}
{{- end }}

{{- $templates := list }}
{{- $schedules := list }}
{{- range $folder := $folders }}
  {{- range $path, $_ := $.Subcharts.objects.Files.Glob (printf "%s/*.yaml" $folder) }}
    {{- $object := include "tiphys.read" (dict "root" $ "path" $path) | fromYaml }}
    {{- if not $object.kind }}
      {{- fail (printf "%s cannot be read: %s" $path $object.Error) }}
    {{- end }}
    {{- include "tiphys.adapt" (dict "root" $ "object" $object) }}
    {{- if dig "delegation" "enabled" false $.Values.AsMap }}
      {{- include "tiphys.delegate" $object }}
    {{- end }}
    {{- if eq $object.kind "WorkflowTemplate" }}
      {{- $templates = append $templates $object }}
    {{- else if eq $object.kind "CronWorkflow" }}
      {{- $schedules = append $schedules $object }}
    {{- else if or (ne $object.kind "NetworkPolicy") (dig "networkPolicies" "enabled" false $.Values.AsMap) }}
---
{{ toYaml $object }}
    {{- end }}
  {{- end }}
{{- end }}
{{- /*
Helm creates custom resources in the alphabetical order of their kinds, but keeps the order within a List. If a
CronWorkflow is created before its template, Argo ignores it until the hook in activation.yaml has run.
*/}}
---
apiVersion: v1
kind: List
metadata:
  name: tiphys-workflows
items:
{{ concat $templates $schedules | toYaml }}
