{{- /*
Returns the step image. Without image.repository, an upgrade keeps the installed repository, and a first install uses
the one that the release workflow has added to Chart.yaml. The result is stored, so that the cluster is asked only once.
*/}}
{{- define "tiphys.image" }}
  {{- $image := .Values.image }}
  {{- if not $image.repository }}
    {{- $released := index (.Chart.Annotations | default dict) "tiphys.dev/step-image" }}
    {{- $_ := set $image "repository" (include "tiphys.installedRepository" . | default $released) }}
  {{- end }}
  {{- if not $image.repository }}
    {{- fail "image.repository is missing. Build and push the step image as docs/install.md describes, and set image.repository to its name without a tag." }}
  {{- end }}
  {{- printf "%s:%s" $image.repository (include "tiphys.string" ($image.tag | default .Chart.AppVersion)) }}
  {{- with $image.digest }}@{{ . }}{{ end }}
{{- end }}

{{- /* Returns the repository of the image that backups run, like `step_repository` in tiphys/install/existing.py. */}}
{{- define "tiphys.installedRepository" }}
  {{- if .Capabilities.APIVersions.Has "argoproj.io/v1alpha1/WorkflowTemplate" }}
    {{- $backup := lookup "argoproj.io/v1alpha1" "WorkflowTemplate" .Release.Namespace "backup" }}
    {{- $image := "" }}
    {{- range dig "spec" "templates" (list) $backup }}
      {{- $image = $image | default (dig "container" "image" "" .) }}
    {{- end }}
    {{- regexReplaceAll "(:[^:/@]*)?(@.*)?$" $image "" }}
  {{- end }}
{{- end }}
