{{- $name := include "amqpd.name" . }}
{{- $needed := eq .Values.zone.from "node" }}
{{- /* The pods of an earlier revision need the account until they are replaced. */}}
{{- range include "amqpd.livePods" . | fromJsonArray }}
{{- if eq (get . "serviceAccountName") $name }}{{ $needed = true }}{{ end }}
{{- end }}
{{- if $needed }}
{{- $role := printf "%s:%s" .Release.Namespace $name | quote }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $name }}
  labels: {{ include "amqpd.labels" . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ $role }}
  labels: {{ include "amqpd.labels" . }}
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: {{ $role }}
  labels: {{ include "amqpd.labels" . }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: {{ $role }}}
subjects:
  - {kind: ServiceAccount, name: {{ $name }}, namespace: {{ quote .Release.Namespace }}}
{{- end }}
