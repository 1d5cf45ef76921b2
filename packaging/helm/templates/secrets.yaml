{{- $name := include "amqpd.name" . }}
{{- if not .Values.auth.existingSecret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{ include "amqpd.labels" . }}
  # The volumes outlast `helm uninstall`, and their users need this password.
  annotations: {helm.sh/resource-policy: keep}
data:
  password: {{ coalesce (b64enc .Values.auth.password) $old.password (randAlphaNum 32 | b64enc) | quote }}
  cluster-secret: {{ get $old "cluster-secret" | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
---
# A node refuses unknown keys and obeys empty values in a file, but not in variables. Settings may hold passwords.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-settings
  labels: {{ include "amqpd.labels" . }}
data:
  amqpd.yaml: {{ include "amqpd.settings" . | fromJson | toPrettyJson | b64enc }}
{{- if and .Values.definitions.content (not .Values.definitions.existingSecret) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-definitions
  labels: {{ include "amqpd.labels" . }}
data:
  definitions.json: {{ toJson .Values.definitions.content | b64enc }}
{{- end }}
