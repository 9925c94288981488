{{- if include "tiphys.gateway" . }}
{{- $endpoint := include "tiphys.gateway" . }}
{{- $volume := .Values.backupVolume }}
{{- $name := .Values.s3.existingSecret }}
{{- $live := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- if and $volume.size $volume.existingClaim }}
  {{- fail "Set either backupVolume.size or backupVolume.existingClaim, not both." }}
{{- else if .Values.artifactRepository.bucket }}
  {{- fail "Backups go to a volume or a bucket. Remove either backupVolume or artifactRepository." }}
{{- else if and $live (ne (get $live "endpoint" | b64dec) $endpoint) }}
  {{- fail (printf "Backups go to the bucket %s, and a volume would not contain them. To change to a volume anyway, save and delete the Secret %s." (get $live "bucket" | b64dec) $name) }}
{{- end }}
{{- $annotations := dict }}
{{- if dig "createSecret" true $volume }}
{{- $access := $live.accessKey | default (randAlphaNum 40 | b64enc) }}
{{- $_ := set $annotations "checksum/access-key" (b64dec $access | sha256sum) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ quote $name }}
  namespace: {{ quote .Release.Namespace }}
  labels: {{ include "tiphys.labels" . }}
data:
  bucket: {{ b64enc "tiphys-backup-volume" }}
  endpoint: {{ b64enc $endpoint }}
  region: {{ b64enc "us-east-1" }}
  accessKey: {{ $access }}
  secretKey: {{ $live.secretKey | default (randAlphaNum 40 | b64enc) }}
{{- end }}
{{- range $path, $_ := .Subcharts.objects.Files.Glob "backup-volume/*.yaml" }}
  {{- $object := include "tiphys.read" (dict "root" $ "path" $path) | fromYaml }}
  {{- include "tiphys.adapt" (dict "root" $ "object" $object) }}
  {{- if eq $object.kind "PersistentVolumeClaim" }}
    {{- $_ := set $object.spec.resources.requests "storage" $volume.size }}
  {{- else if eq $object.kind "Deployment" }}
    {{- $pod := $object.spec.template }}
    {{- include "tiphys.pods" (list (omit $.Values.AsMap "commonLabels" "podAnnotations") $pod.spec "") }}
    {{- /* The Service selects the pod by its name label. */}}
    {{- include "tiphys.add" (list $pod.metadata "labels" (omit ($.Values.commonLabels | default dict) "app.kubernetes.io/name")) }}
    {{- include "tiphys.add" (list $pod.metadata "annotations" $.Values.podAnnotations) }}
    {{- include "tiphys.add" (list $pod.metadata "annotations" $annotations) }}
    {{- range $pod.spec.containers }}
      {{- include "tiphys.container" (list $.Values . "gateway") }}
    {{- end }}
    {{- with $volume.image }}
      {{- $_ := set (first $pod.spec.containers) "image" . }}
    {{- end }}
    {{- with $volume.existingClaim }}
      {{- $_ := set (first $pod.spec.volumes).persistentVolumeClaim "claimName" . }}
    {{- end }}
  {{- end }}
  {{- $optional := dict "PersistentVolumeClaim" $volume.size "NetworkPolicy" (dig "networkPolicies" "enabled" false $.Values.AsMap) }}
  {{- if dig $object.kind true $optional }}
---
{{ toYaml $object }}
  {{- end }}
{{- end }}
{{- end }}
