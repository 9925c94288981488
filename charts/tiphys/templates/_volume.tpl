{{- /* Backups to a volume. tiphys/install/backup_volume.py has the same rules. */}}

{{- /* Returns the gateway's URL, or nothing if backups go to a bucket. */}}
{{- define "tiphys.gateway" }}
  {{- $volume := .Values.backupVolume | default dict }}
  {{- if or $volume.size $volume.existingClaim }}
    {{- printf "http://tiphys-backup-volume.%s.svc:7070" .Release.Namespace }}
  {{- end }}
{{- end }}
