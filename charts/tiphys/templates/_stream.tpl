{{- /*
Keeps the streamConfig of an existing EventBus in .object. The validating webhook of Argo Events rejects any change of
it, and an existing stream ignores it.
*/}}
{{- define "tiphys.keepStreamConfig" }}
  {{- $bus := .object }}
  {{- if .root.Capabilities.APIVersions.Has "argoproj.io/v1alpha1/EventBus" }}
    {{- $found := lookup $bus.apiVersion $bus.kind .root.Release.Namespace $bus.metadata.name }}
    {{- $live := dig "spec" "jetstream" (dict) $found }}
    {{- $config := get $live "streamConfig" }}
    {{- if and (contains "maxBytes" $config) (eq (int $live.replicas) (int $bus.spec.jetstream.replicas)) }}
      {{- $_ := set $bus.spec.jetstream "streamConfig" $config }}
    {{- end }}
  {{- end }}
{{- end }}
