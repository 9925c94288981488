{{- /*
Resolves tokenScopes=auto, like `_token_scopes` in tiphys/install/selection.py. An existing webhook
keeps its tokens, and a new one has a separate token for alerts.
*/}}
{{- define "tiphys.defaultTokenScopes" }}
  {{- if not (kindIs "slice" .Values.tokenScopes) }}
    {{- $scopes := list "alerts" }}
    {{- if lookup "rbac.authorization.k8s.io/v1" "RoleBinding" .Release.Namespace "tiphys-events" }}
      {{- $settings := lookup "v1" "ConfigMap" .Release.Namespace "tiphys-settings" }}
      {{- $scopes = dig "metadata" "annotations" "tiphys.dev/token-scopes" "" $settings | splitList "," | compact }}
    {{- end }}
    {{- $_ := set .Values "tokenScopes" $scopes }}
  {{- end }}
{{- end }}

{{- /* Applies the value tokenScopes to .object, in place, as eventsources/scopes.py does. */}}
{{- define "tiphys.tokenScopes" }}
  {{- $scopes := .root.Values.tokenScopes }}
  {{- if and $scopes (eq .object.kind "EventSource") }}
    {{- $scopeOf := .root.Files.Get "route-scopes.json" | mustFromJson }}
    {{- range $name, $route := .object.spec.webhook }}
      {{- $scope := get $scopeOf $name }}
      {{- if has $scope $scopes }}
        {{- $_ := set $route.authSecret "name" (printf "%s-%s" $route.authSecret.name $scope) }}
      {{- end }}
    {{- end }}
  {{- else if and $scopes (eq .object.kind "ConfigMap") (eq .object.metadata.name "tiphys-settings") }}
    {{- include "tiphys.add" (list .object.metadata "annotations" (dict "tiphys.dev/token-scopes" (join "," $scopes))) }}
  {{- end }}
{{- end }}
