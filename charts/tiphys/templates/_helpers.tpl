{{- /* Refuses the values that need more explanation than values.schema.json can give. */}}
{{- define "tiphys.checkValues" }}
  {{- if hasKey (.Values.settings | default dict) "drills" }}
    {{- fail (printf `settings.drills is not allowed, because every upgrade or sync would reset the kill switch. Remove it. To stop drills, run: kubectl -n %s patch configmap tiphys-settings -p '{"data":{"drills":"off"}}' --field-manager=tiphys-admin` .Release.Namespace) }}
  {{- end }}
  {{- range $key, $_ := .Values.commonLabels }}
    {{- if regexMatch `^(app\.kubernetes\.io/(part-of|managed-by)$|tiphys\.dev/|workflows\.argoproj\.io/)` $key }}
      {{- fail (printf "commonLabels cannot set %s, because Tiphys, Helm or Argo selects objects by it. Remove it. For an instance ID, use argo.instanceID." $key) }}
    {{- end }}
  {{- end }}
  {{- if and .Values.events.namespace (not .Values.events.enabled) }}
    {{- fail "events.namespace is set, but events.enabled is false. Enable events, or remove the namespace." }}
  {{- end }}
  {{- with .Values.artifactRepository }}
    {{- if and (not .bucket) (or .endpoint .region .useSDKCreds .useSessionToken .useCABundle) }}
      {{- fail "artifactRepository.bucket is missing. Set it to the bucket that the S3 Secret names." }}
    {{- end }}
    {{- if and .useSDKCreds .useSessionToken }}
      {{- fail "artifactRepository.useSessionToken needs the keys of the S3 Secret, which useSDKCreds ignores. Set only one of them." }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Returns the namespace as it appears in names on a shared bus (tiphys/install/shared_bus.py). */}}
{{- define "tiphys.team" }}
  {{- $name := .Release.Namespace }}
  {{- ternary (printf "%s-%s" (trunc 22 $name) (sha256sum $name | trunc 8)) $name (gt (len $name) 30) }}
{{- end }}

{{- define "tiphys.webhookSecret" }}
  {{- $shared := printf "tiphys-%s-webhook" (include "tiphys.team" .) }}
  {{- .Values.events.existingSecret | default (ternary "tiphys-webhook" $shared (empty .Values.events.namespace)) }}
{{- end }}

{{- /* Returns the labels of every object, as JSON. */}}
{{- define "tiphys.labels" }}
  {{- $labels := dict "app.kubernetes.io/part-of" "tiphys" "app.kubernetes.io/managed-by" .Release.Service }}
  {{- range $key, $value := .Values.commonLabels }}
    {{- $_ := set $labels $key (include "tiphys.string" $value) }}
  {{- end }}
  {{- toJson $labels }}
{{- end }}

{{- /* Returns a scalar as a string. Helm reads numbers as floats, which `toString` would write as 1e+06. */}}
{{- define "tiphys.string" }}
  {{- ternary . (toJson .) (kindIs "string" .) }}
{{- end }}

{{- /*
Adds entries to a map of strings, which is created if needed. Arguments: the map's parent, its key and the entries.
YAML reads an unquoted `on` as true, so booleans become "on" and "off" in the settings and in the labels of Tiphys.
*/}}
{{- define "tiphys.add" }}
  {{- $parent := first . }}
  {{- $field := index . 1 }}
  {{- range $key, $value := last . }}
    {{- if and (kindIs "bool" $value) (or (eq $field "data") (hasPrefix "tiphys.dev/" $key)) }}
      {{- $value = ternary "on" "off" $value }}
    {{- end }}
    {{- $_ := set $parent $field (set (get $parent $field | default dict) $key (include "tiphys.string" $value)) }}
  {{- end }}
{{- end }}
