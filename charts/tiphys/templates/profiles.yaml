{{- if .Values.profiles }}
{{- $data := dict }}
{{- range $name, $spec := .Values.profiles }}
  {{- $_ := set $data $name (ternary $spec (printf "%s\n" (toYaml $spec)) (kindIs "string" $spec)) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-profiles
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "tiphys.labels" . }}
data: {{- toYaml $data | nindent 2 }}
{{- end }}
