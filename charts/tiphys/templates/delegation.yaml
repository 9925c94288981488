{{- if dig "delegation" "enabled" false .Values.AsMap }}
  {{- $awaitsPolicy := include "tiphys.awaitsPolicy" . }}
  {{- $instance := include "tiphys.string" (.Values.argo.instanceID | default "") }}
  {{- range $path, $_ := .Subcharts.objects.Files.Glob "delegation/*.yaml" }}
    {{- $object := include "tiphys.read" (dict "root" $ "path" $path) | replace "@INSTANCE_ID@" $instance | fromYaml }}
    {{- include "tiphys.adapt" (dict "root" $ "object" $object) }}
    {{- $isRole := eq $object.kind "Role" }}
    {{- if $isRole }}
      {{- include "tiphys.add" (list $object.metadata "annotations" (dict "argocd.argoproj.io/sync-wave" "1")) }}
    {{- end }}
    {{- if not (and $isRole $awaitsPolicy) }}
---
{{ toYaml $object }}
    {{- end }}
  {{- end }}
{{- end }}
