{{/* A StatefulSet's name may have 52 characters. */}}
{{- define "amqpd.name" -}}
{{ ternary .Release.Name (printf "%s-amqpd" .Release.Name) (contains "amqpd" .Release.Name) | trunc 52 | trimSuffix "-" }}
{{- end }}

{{/* The labels are also the selector, which cannot change, so they have no version. */}}
{{- define "amqpd.labels" -}}
{app.kubernetes.io/name: amqpd, app.kubernetes.io/instance: {{ quote .Release.Name }}}
{{- end }}

{{- define "amqpd.secret" -}}
{{ .Values.auth.existingSecret | default (include "amqpd.name" .) }}
{{- end }}

{{- define "amqpd.containerSecurity" -}}
{readOnlyRootFilesystem: true, allowPrivilegeEscalation: false, capabilities: {drop: [ALL]}}
{{- end }}

{{/* The ports for clients. The setting of each is its name followed by -listen. */}}
{{- define "amqpd.ports" -}}
amqp: 5672
http: 15672
{{- if .Values.tls.existingSecret }}
amqps: 5671
https: 15671
{{- end }}
{{- range $name, $ports := dict "stream" (list 5552 5551) "mqtt" (list 1883 8883) "stomp" (list 61613 61614) "webMqtt" (list 15675 15676) "webStomp" (list 15674 15673) }}
{{- if get $.Values.protocols $name }}
{{ kebabcase $name }}: {{ first $ports }}
{{- if $.Values.tls.existingSecret }}
{{ kebabcase $name }}-tls: {{ last $ports }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}

{{/* The settings that follow from the values. Kubernetes expands $(NAME). */}}
{{- define "amqpd.settings" -}}
{{- $nodes := printf "%s-nodes" (include "amqpd.name" .) -}}
data-dir: /var/lib/rabbitmq/amqpd
default-user: {{ quote .Values.auth.username }}
cluster-listen: ":25672"
cluster-join: {{ $nodes }}:25672
cluster-expect: {{ .Values.replicas }}
cluster-partition-handling: pause_minority
{{- range $name, $port := include "amqpd.ports" . | fromYaml }}
{{ $name }}-listen: ":{{ $port }}"
{{- end }}
{{- if .Values.protocols.stream }}
stream-advertised-host: $(POD_NAME).{{ $nodes }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- if eq .Values.zone.from "pod" }}
node-tags: '{"zone":"$(POD_ZONE)"}'
{{- end }}
{{- if .Values.tls.existingSecret }}
tls-cert: /etc/amqpd/tls/tls.crt
tls-key: /etc/amqpd/tls/tls.key
{{- end }}
{{- if .Values.tls.verifyClients }}
{{- $_ := required "tls.verifyClients needs tls.existingSecret" .Values.tls.existingSecret }}
tls-ca: /etc/amqpd/tls/ca.crt
tls-verify-peer: true
{{- end }}
{{- if or .Values.definitions.content .Values.definitions.existingSecret }}
definitions: /etc/amqpd/definitions/definitions.json
definitions-skip-unchanged: true
{{- end }}
{{- end }}
