{{- /* The same repository as in tiphys/install/credentials.py. */}}
{{- $repository := .Values.artifactRepository }}
{{- with include "tiphys.gateway" . }}
  {{- $repository = dict "bucket" "tiphys-backup-volume" "endpoint" . "region" "us-east-1" }}
{{- end }}
{{- with $repository }}
{{- if .bucket }}
{{- $secret := get ($.Values.settings | default dict) "artifact-secret" | default $.Values.s3.existingSecret }}
{{- $url := .endpoint | default "https://s3.amazonaws.com" | urlParse }}
{{- $s3 := dict "bucket" .bucket "endpoint" $url.host "insecure" (eq $url.scheme "http") }}
{{- $prefix := get ($.Values.settings | default dict) "s3-prefix" | include "tiphys.string" | trimAll "/" }}
{{- $_ := set $s3 "keyFormat" (list $prefix "runs/{{workflow.name}}/{{pod.name}}" | compact | join "/") }}
{{- if .region }}
  {{- $_ := set $s3 "region" .region }}
{{- end }}
{{- if .useSDKCreds }}
  {{- $_ := set $s3 "useSDKCreds" true }}
{{- else }}
  {{- $_ := set $s3 "accessKeySecret" (dict "name" $secret "key" "accessKey") }}
  {{- $_ := set $s3 "secretKeySecret" (dict "name" $secret "key" "secretKey") }}
{{- end }}
{{- if .useSessionToken }}
  {{- $_ := set $s3 "sessionTokenSecret" (dict "name" $secret "key" "sessionToken") }}
{{- end }}
{{- if .useCABundle }}
  {{- $_ := set $s3 "caSecret" (dict "name" $secret "key" "caBundle") }}
{{- end }}
{{- $settings := $.Values.settings | default dict }}
{{- $pathStyle := get $settings "s3-path-style" | include "tiphys.string" | trim | lower }}
{{- with get (dict "on" "path" "true" "path" "off" "virtual-hosted" "false" "virtual-hosted") $pathStyle }}
  {{- $_ := set $s3 "addressingStyle" . }}
{{- end }}
{{- $encryption := get $settings "s3-server-side-encryption" | toString | trim }}
{{- $key := get $settings "s3-kms-key-id" | include "tiphys.string" | trim }}
{{- $key = $key | default (ternary "alias/aws/s3" "" (contains ".amazonaws.com" $url.host)) }}
{{- if eq $encryption "AES256" }}
  {{- $_ := set $s3 "encryptionOptions" (dict "enableEncryption" true) }}
{{- else if and (hasPrefix "aws:kms" $encryption) $key }}
  {{- $_ := set $s3 "encryptionOptions" (dict "enableEncryption" true "kmsKeyId" $key) }}
{{- end }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: tiphys-artifacts
  namespace: {{ quote $.Release.Namespace }}
  labels: {{ include "tiphys.labels" $ }}
data:
  default: |
    {{- dict "s3" $s3 | toYaml | nindent 4 }}
{{- end }}
{{- end }}
