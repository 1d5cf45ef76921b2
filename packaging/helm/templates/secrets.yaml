{{- $name := include "amqpd.name" . }}
{{- $ownPassword := and .Values.auth.password (not .Values.auth.existingSecret) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "amqpd.settingsSecret" . }}
  labels: {{ include "amqpd.labels" . }}
  annotations: {{ include "amqpd.kept" . }}
data:
  # A node refuses unknown keys and obeys empty values in a file, but not in variables. Settings may hold passwords.
  amqpd.yaml: {{ include "amqpd.settings" . | fromJson | toPrettyJson | b64enc }}
  {{- if $ownPassword }}
  password: {{ b64enc .Values.auth.password | quote }}
  {{- end }}
{{- if and .Values.definitions.content (not .Values.definitions.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "amqpd.definitionsSecret" . }}
  labels: {{ include "amqpd.labels" . }}
  annotations: {{ include "amqpd.kept" . }}
data:
  definitions.json: {{ toJson .Values.definitions.content | b64enc }}
{{- end }}
{{- if not .Values.auth.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- /*
Pods without auth.password read the password from this Secret, so that an operator can change it here. When auth.password
replaces that password, those pods get theirs from the key earlier-password for as long as they exist.
*/}}
{{- $earlier := "" }}
{{- range include "amqpd.livePods" . | fromJsonArray }}
{{- range .containers }}
{{- range .env }}
{{- $from := dig "valueFrom" "secretKeyRef" dict . }}
{{- if and (eq (get $from "name") $name) (eq .name "AMQPD_DEFAULT_PASS") }}
{{- if eq $from.key "earlier-password" }}
{{- $earlier = get $old "earlier-password" | default $old.password }}
{{- else if and $ownPassword (ne (b64enc $.Values.auth.password) (get $old "password")) }}
{{- fail "the pods of the earlier chart would get the new password even if this upgrade failed; upgrade the chart first, and change auth.password when all pods are replaced" }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "amqpd.labels" . }}
  # The volumes outlast `helm uninstall`, and their users need this password.
  annotations: {{ include "amqpd.kept" . }}
data:
  password: {{ coalesce (b64enc .Values.auth.password) $earlier $old.password (randAlphaNum 32 | b64enc) | quote }}
  {{- if and $ownPassword $earlier }}
  earlier-password: {{ quote $earlier }}
  {{- end }}
  cluster-secret: {{ get $old "cluster-secret" | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
