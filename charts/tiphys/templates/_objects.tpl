{{- /* Returns the text of the file .path, with the placeholders of tiphys/chart/files.py replaced. */}}
{{- define "tiphys.read" }}
  {{- $values := .root.Values }}
  {{- .root.Subcharts.objects.Files.Get .path
    | replace "@NAMESPACE@" .root.Release.Namespace
    | replace "@IMAGE@" (include "tiphys.image" .root)
    | replace "@S3_SECRET@" $values.s3.existingSecret
    | replace "@BACKUP_KEY_SECRET@" $values.backupKey.existingSecret
    | replace "@NOTIFY_SECRET@" (dig "notifications" "existingSecret" "tiphys-notify" $values.AsMap)
    | replace "@WEBHOOK_SECRET@" (include "tiphys.webhookSecret" .root)
    | replace "@EVENTS_NAMESPACE@" ($values.events.namespace | default "")
    | replace "@TEAM@" (include "tiphys.team" .root) }}
{{- end }}

{{- /* Applies the values to .object, in place. */}}
{{- define "tiphys.adapt" }}
  {{- $kind := .object.kind }}
  {{- $values := .root.Values }}
  {{- include "tiphys.add" (list .object.metadata "labels" (include "tiphys.labels" .root | fromJson)) }}
  {{- include "tiphys.tokenScopes" . }}
  {{- if eq $kind "WorkflowTemplate" }}
    {{- include "tiphys.instance" (list .root .object) }}
    {{- include "tiphys.pods" (list $values .object.spec "podMetadata") }}
    {{- include "tiphys.steps" (list $values .object.spec) }}
    {{- /* Without a bucket, Argo uses its default repository. See tiphys/install/artifacts.py. */}}
    {{- if and (or $values.artifactRepository.bucket (include "tiphys.gateway" .root)) (hasKey .object.metadata.labels "tiphys.dev/artifacts") }}
      {{- $_ := set .object.spec "artifactRepositoryRef" (dict "configMap" "tiphys-artifacts" "key" "default") }}
    {{- end }}
  {{- else if eq $kind "CronWorkflow" }}
    {{- include "tiphys.instance" (list .root .object) }}
    {{- include "tiphys.stagger" . }}
    {{- include "tiphys.add" (list .object.metadata "annotations" (dict "argocd.argoproj.io/sync-wave" "1")) }}
  {{- else if eq $kind "EventBus" }}
    {{- include "tiphys.pods" (list $values .object.spec.jetstream "metadata") }}
    {{- include "tiphys.bus" (list $values .object.spec.jetstream) }}
    {{- include "tiphys.keepStreamConfig" . }}
  {{- else if has $kind (list "EventSource" "Sensor") }}
    {{- include "tiphys.pods" (list $values .object.spec.template "metadata") }}
    {{- include "tiphys.container" (list $values .object.spec.template.container "events") }}
    {{- range .object.spec.triggers }}
      {{- $resource := dig "template" "k8s" "source" "resource" (dict) . }}
      {{- if eq (get $resource "kind") "Workflow" }}
        {{- include "tiphys.instance" (list $.root $resource) }}
      {{- end }}
    {{- end }}
  {{- else if eq $kind "NetworkPolicy" }}
    {{- include "tiphys.openPort" . }}
  {{- else if eq $kind "ServiceAccount" }}
    {{- include "tiphys.account" . }}
  {{- else if and (eq $kind "ConfigMap") (eq .object.metadata.name "tiphys-settings") }}
    {{- include "tiphys.settings" . }}
  {{- else if and (eq $kind "ConfigMap") (eq .object.metadata.name "tiphys-slots") }}
    {{- with dig "slots" "verifications" "" $values.AsMap }}
      {{- include "tiphys.add" (list $.object "data" (dict "max-concurrent-verifications" .)) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Labels an object for the Argo controller that has the instance ID. Arguments: the root and the object. */}}
{{- define "tiphys.instance" }}
  {{- $object := last . }}
  {{- with (first .).Values.argo.instanceID }}
    {{- $label := dict "workflows.argoproj.io/controller-instanceid" . }}
    {{- include "tiphys.add" (list $object.metadata "labels" $label) }}
  {{- end }}
{{- end }}

{{- /* Shifts the minutes of a CronWorkflow by the namespace's offset, as tiphys/install/stagger.py does. */}}
{{- define "tiphys.stagger" }}
  {{- if ne .root.Release.Namespace "tiphys" }}
    {{- $offset := adler32sum .root.Release.Namespace | atoi }}
    {{- $schedules := list }}
    {{- range .object.spec.schedules }}
      {{- $fields := splitList " " . }}
      {{- $minute := first $fields }}
      {{- if regexMatch "^[0-9]+$" $minute }}
        {{- $minute = mod (add (atoi $minute) $offset) 60 | toString }}
      {{- else if hasPrefix "*/" $minute }}
        {{- $step := trimPrefix "*/" $minute | atoi }}
        {{- $minute = printf "%d-59/%d" (mod $offset $step) $step }}
      {{- end }}
      {{- $schedules = append $schedules (prepend (rest $fields) $minute | join " ") }}
    {{- end }}
    {{- $_ := set .object.spec "schedules" $schedules }}
  {{- end }}
{{- end }}

{{- /* Allows the port of the bucket wherever a policy allows 9000, as tiphys/install/pack.py does. */}}
{{- define "tiphys.openPort" }}
  {{- $host := (urlParse (.root.Values.artifactRepository.endpoint | default "")).host }}
  {{- $port := regexFind ":[0-9]+$" $host | trimPrefix ":" | atoi }}
  {{- range .object.spec.egress }}
    {{- $numbers := list }}
    {{- range .ports }}
      {{- $numbers = append $numbers (int .port) }}
    {{- end }}
    {{- if and $port (has 9000 $numbers) (not (has $port $numbers)) }}
      {{- $_ := set . "ports" (append .ports (dict "port" $port "protocol" "TCP")) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- define "tiphys.account" }}
  {{- $secrets := list }}
  {{- range .root.Values.imagePullSecrets }}
    {{- $secrets = append $secrets (ternary (dict "name" .) . (kindIs "string" .)) }}
  {{- end }}
  {{- if $secrets }}
    {{- $_ := set .object "imagePullSecrets" $secrets }}
  {{- end }}
  {{- /* The annotations usually grant access to the bucket, which only steps need. */}}
  {{- if not (has (get .object.metadata.labels "tiphys.dev/part") (list "events" "backup-volume" "activation")) }}
    {{- include "tiphys.add" (list .object.metadata "annotations" .root.Values.serviceAccount.annotations) }}
  {{- end }}
{{- end }}

{{- define "tiphys.settings" }}
  {{- $values := .root.Values }}
  {{- include "tiphys.add" (list .object "data" $values.settings) }}
  {{- /* The tiphys command finds renamed Secrets through these annotations (tiphys/clients/secret_names.py). */}}
  {{- $secrets := dict "tiphys-s3" $values.s3 "tiphys-backup-key" $values.backupKey "tiphys-webhook" $values.events }}
  {{- $_ := set $secrets "tiphys-notify" ($values.notifications | default dict) }}
  {{- range $default, $value := $secrets }}
    {{- if and $value.existingSecret (ne $value.existingSecret $default) }}
      {{- $annotation := dict (print "secrets.tiphys.dev/" $default) $value.existingSecret }}
      {{- include "tiphys.add" (list $.object.metadata "annotations" $annotation) }}
    {{- end }}
  {{- end }}
{{- end }}
