{{- /* The values for pods. tiphys/install/pod_values.py applies them in the same way. */}}

{{- /* Applies the values for every pod to a pod template. Arguments: the values, the template and its metadata's key. */}}
{{- define "tiphys.pods" }}
  {{- $values := first . }}
  {{- $spec := index . 1 }}
  {{- $key := index . 2 }}
  {{- with $values.tolerations }}
    {{- $_ := set $spec "tolerations" (concat ($spec.tolerations | default list) .) }}
  {{- end }}
  {{- include "tiphys.add" (list $spec "nodeSelector" $values.nodeSelector) }}
  {{- with $values.priorityClassName }}
    {{- $_ := set $spec (ternary "podPriorityClassName" "priorityClassName" (eq $key "podMetadata")) . }}
  {{- end }}
  {{- if $values.omitRunAsUser }}
    {{- $_ := set $spec "securityContext" (omit $spec.securityContext "runAsUser" "runAsGroup" "fsGroup") }}
  {{- end }}
  {{- with $values.podAnnotations }}
    {{- $_ := set $spec $key (get $spec $key | default dict) }}
    {{- include "tiphys.add" (list (get $spec $key) "annotations" .) }}
  {{- end }}
  {{- with $values.commonLabels }}
    {{- $_ := set $spec $key (get $spec $key | default dict) }}
    {{- include "tiphys.add" (list (get $spec $key) "labels" .) }}
  {{- end }}
{{- end }}

{{- /* Changes a container's resources. Arguments: the values, the container and its key in the value `resources`. */}}
{{- define "tiphys.resources" }}
  {{- $given := (first .).resources | default dict }}
  {{- $resources := (index . 1).resources }}
  {{- range $size := list "all" (last .) }}
    {{- range $kind, $amounts := get $given $size | default dict }}
      {{- range $name, $amount := $amounts }}
        {{- $_ := set (get $resources $kind) $name (include "tiphys.string" $amount) }}
        {{- if eq (toString $amount) "none" }}
          {{- $_ := unset (get $resources $kind) $name }}
        {{- end }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Applies the values `resources` and `env` to a container. Arguments: as for tiphys.resources. */}}
{{- define "tiphys.container" }}
  {{- $container := index . 1 }}
  {{- include "tiphys.resources" . }}
  {{- range (first .).env }}
    {{- $variable := deepCopy . }}
    {{- if hasKey . "value" }}
      {{- $_ := set $variable "value" (include "tiphys.string" .value) }}
    {{- end }}
    {{- include "tiphys.variable" (list $container $variable) }}
  {{- end }}
{{- end }}

{{- /* Adds or replaces an environment variable. Arguments: the container and the variable. */}}
{{- define "tiphys.variable" }}
  {{- $variable := last . }}
  {{- $others := list }}
  {{- range (first .).env }}
    {{- if ne .name $variable.name }}
      {{- $others = append $others . }}
    {{- end }}
  {{- end }}
  {{- $_ := set (first .) "env" (append $others $variable) }}
{{- end }}

{{- /* Arguments: the values and an object with a podSpecPatch. */}}
{{- define "tiphys.executor" }}
  {{- $values := first . }}
  {{- $spec := last . }}
  {{- $patch := fromJson $spec.podSpecPatch }}
  {{- range concat $patch.initContainers $patch.containers }}
    {{- include "tiphys.container" (list $values . "executor") }}
  {{- end }}
  {{- $_ := set $spec "podSpecPatch" (toRawJson $patch) }}
{{- end }}

{{- /* Arguments: the values and the spec of a WorkflowTemplate. */}}
{{- define "tiphys.steps" }}
  {{- $values := first . }}
  {{- include "tiphys.executor" . }}
  {{- range (last .).templates }}
    {{- if .podSpecPatch }}
      {{- include "tiphys.pods" (list $values . "metadata") }}
      {{- include "tiphys.executor" (list $values .) }}
    {{- end }}
    {{- if .container }}
      {{- $annotations := .metadata.annotations }}
      {{- include "tiphys.container" (list $values .container (get $annotations "tiphys.dev/size")) }}
      {{- if $values.commonLabels }}
        {{- $holder := dict }}
        {{- include "tiphys.add" (list $holder "labels" $values.commonLabels) }}
        {{- include "tiphys.variable" (list .container (dict "name" "TIPHYS_COMMON_LABELS" "value" (toRawJson $holder.labels))) }}
      {{- end }}
      {{- if and $values.allowEviction (hasKey $annotations "karpenter.sh/do-not-disrupt") }}
        {{- $_ := unset $annotations "karpenter.sh/do-not-disrupt" }}
        {{- $_ := unset $annotations "cluster-autoscaler.kubernetes.io/safe-to-evict" }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}

{{- /* Arguments: the values and the field `jetstream` of the EventBus. */}}
{{- define "tiphys.bus" }}
  {{- $values := first . }}
  {{- $bus := last . }}
  {{- include "tiphys.resources" (list $values $bus.containerTemplate "bus") }}
  {{- include "tiphys.resources" (list $values $bus.metricsContainerTemplate "busSidecars") }}
  {{- include "tiphys.resources" (list $values $bus.reloaderContainerTemplate "busSidecars") }}
  {{- $given := $values.eventBus | default dict }}
  {{- with dig "persistence" "size" "" $given }}
    {{- $_ := set $bus.persistence "volumeSize" . }}
  {{- end }}
  {{- with dig "persistence" "storageClass" "" $given }}
    {{- $_ := set $bus.persistence "storageClassName" . }}
  {{- end }}
  {{- if not (dig "persistence" "enabled" true $given) }}
    {{- $_ := unset $bus "persistence" }}
  {{- end }}
  {{- $replicas := dig "replicas" 1 $given | int }}
  {{- if gt $replicas 1 }}
    {{- $_ := set $bus "replicas" $replicas }}
    {{- $_ := set $bus "streamConfig" (replace "replicas: 1" (printf "replicas: %d" $replicas) $bus.streamConfig) }}
    {{- $selector := dict "matchLabels" (dict "eventbus-name" "default") }}
    {{- $term := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
    {{- $rules := dict "preferredDuringSchedulingIgnoredDuringExecution" (list (dict "weight" 100 "podAffinityTerm" $term)) }}
    {{- $_ := set $bus "affinity" (dict "podAntiAffinity" $rules) }}
  {{- end }}
{{- end }}
