{{/* A StatefulSet's name may have 52 characters. */}}
{{- define "amqpd.name" -}}
{{ ternary .Release.Name (printf "%s-amqpd" .Release.Name) (contains "amqpd" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The labels are also the selector, which cannot change, so they have no version. */}}
{{- define "amqpd.labels" -}}
{app.kubernetes.io/name: amqpd, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{/* The pods of backups have another name, so that the services do not select them. */}}
{{- define "amqpd.backupLabels" -}}
{app.kubernetes.io/name: amqpd-backup, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "amqpd.standbyName" -}}
{{ include "amqpd.name" . | trunc 44 | trimSuffix "-" }}-standby
{{- end }}

{{- define "amqpd.standbyLabels" -}}
{app.kubernetes.io/name: amqpd-standby, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "amqpd.secret" -}}
{{ .Values.auth.existingSecret | default (include "amqpd.name" .) }}
{{- end }}

{{- define "amqpd.containerSecurity" -}}
{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/* Not empty if the definitions have the administrator, and so decide its password. */}}
{{- define "amqpd.userIsDefined" -}}
{{- if not .Values.definitions.existingSecret }}
{{- range (.Values.definitions.content | default dict).users }}{{ if eq (toString .name) $.Values.auth.username }}true{{ end }}{{ end }}
{{- end }}
{{- end }}
