{{- /* The hook that makes Argo start new schedules. See manifests/activation/hook.yaml. */}}
{{- if dig "activation" "enabled" true .Values.AsMap }}
{{- range $path, $_ := .Subcharts.objects.Files.Glob "activation/*.yaml" }}
  {{- $object := include "tiphys.read" (dict "root" $ "path" $path) | fromYaml }}
  {{- include "tiphys.adapt" (dict "root" $ "object" $object) }}
  {{- if dig "delegation" "enabled" false $.Values.AsMap }}
    {{- include "tiphys.delegate" $object }}
  {{- end }}
  {{- if eq $object.kind "Job" }}
    {{- $pod := $object.spec.template }}
    {{- include "tiphys.pods" (list (omit $.Values.AsMap "commonLabels" "podAnnotations") $pod.spec "") }}
    {{- include "tiphys.add" (list $pod.metadata "labels" $.Values.commonLabels) }}
    {{- include "tiphys.add" (list $pod.metadata "annotations" $.Values.podAnnotations) }}
    {{- include "tiphys.container" (list $.Values (first $pod.spec.containers) "steps") }}
  {{- end }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
