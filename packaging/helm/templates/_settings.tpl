{{/* The listeners without TLS. The setting of each is its name followed by -listen. */}}
{{- define "amqpd.plainListeners" -}}
amqp http metrics stream mqtt stomp web-mqtt web-stomp web-amqp
{{- end }}

{{/* The settings that follow from the values. Kubernetes expands $(NAME). */}}
{{- define "amqpd.derivedSettings" -}}
{{- $nodes := printf "%s-nodes" (include "amqpd.name" .) -}}
{{- $tls := .Values.tls -}}
data-dir: /var/lib/rabbitmq/amqpd
default-user: {{ quote .Values.auth.username }}
default-user-reset: {{ empty (include "amqpd.userIsDefined" .) }}
loopback-users: none
cluster-listen: ":25672"
cluster-join: {{ $nodes }}:25672,{{ include "amqpd.name" . }}-join:25672
cluster-expect: {{ max 1 .Values.replicas }}
cluster-partition-handling: pause_minority
classic-queue-replicas: 3
{{- if $tls.only }}
{{- $_ := required "tls.only needs tls.existingSecret" $tls.existingSecret }}
cluster-encrypt: true
metrics-tls-listen: ":15691"
{{- range splitList " " (include "amqpd.plainListeners" .) }}
{{ . }}-listen: none
{{- end }}
{{- else }}
amqp-listen: ":5672"
http-listen: ":15672"
metrics-listen: ":15692"
{{- end }}
{{- range $name, $ports := dict "stream" (list 5552 5551) "mqtt" (list 1883 8883) "stomp" (list 61613 61614) "webMqtt" (list 15675 15676) "webStomp" (list 15674 15673) }}
{{- if and (get $.Values.protocols $name) (not $tls.only) }}
{{ kebabcase $name }}-listen: ":{{ first $ports }}"
{{- end }}
{{- if and (get $.Values.protocols $name) $tls.existingSecret }}
{{ kebabcase $name }}-tls-listen: ":{{ last $ports }}"
{{- end }}
{{- end }}
{{- if .Values.protocols.stream }}
stream-advertised-host: $(POD_NAME).{{ $nodes }}.{{ .Release.Namespace }}.svc
{{- end }}
{{- if eq .Values.zone.from "pod" }}
node-tags: '{"zone":"$(POD_ZONE)"}'
{{- end }}
{{- if $tls.existingSecret }}
amqps-listen: ":5671"
https-listen: ":15671"
tls-cert: /etc/amqpd/tls/tls.crt
tls-key: /etc/amqpd/tls/tls.key
{{- end }}
{{- if $tls.verifyClients }}
{{- $_ := required "tls.verifyClients needs tls.existingSecret" $tls.existingSecret }}
tls-ca: /etc/amqpd/tls/ca.crt
tls-verify-peer: true
{{- end }}
{{- if or .Values.definitions.content .Values.definitions.existingSecret }}
definitions: /etc/amqpd/definitions/definitions.json
definitions-skip-unchanged: true
{{- end }}
{{- end }}

{{/* All settings, as a JSON object of strings. The loop keeps empty values, which Helm's merge would skip. */}}
{{- define "amqpd.settings" -}}
{{- $all := dict }}
{{- range list (include "amqpd.derivedSettings" . | fromYaml) .Values.settings }}
{{- range $key, $value := . }}
{{- if kindIs "slice" $value }}{{ if not (kindIs "map" (first $value)) }}{{ $value = join "," $value }}{{ end }}{{ end }}
{{- $_ := set $all $key (kindIs "string" $value | ternary $value (toJson $value)) }}
{{- end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* The ports that those settings open to other hosts, as a JSON object by listener. */}}
{{- define "amqpd.ports" -}}
{{- $settings := include "amqpd.settings" . | fromJson }}
{{- $ports := dict }}
{{- range $key, $addresses := omit $settings "pprof-listen" }}
{{- range hasSuffix "-listen" $key | ternary $addresses "" | nospace | splitList "," | reverse }}
{{- if and (regexMatch `:[1-9]\d*$` .) (not (regexMatch `^(127\.|localhost:|\[::1\])` .)) }}
{{- $_ := set $ports (trimSuffix "-listen" $key) (regexFind `\d+$` . | int) }}
{{- end }}
{{- end }}
{{- end }}
{{- if eq (get $settings "management") "false" }}{{ $ports = omit $ports "http" "https" }}{{ end }}
{{- if eq (get $settings "prometheus") "false" }}{{ $ports = omit $ports "metrics" "metrics-tls" }}{{ end }}
{{- if .Values.tls.only }}
{{- range splitList " " (include "amqpd.plainListeners" .) }}
{{- if hasKey $ports . }}{{ fail (printf "tls.only contradicts the setting %s-listen" .) }}{{ end }}
{{- end }}
{{- if ne (get $settings "cluster-encrypt") "true" }}{{ fail "tls.only contradicts the setting cluster-encrypt" }}{{ end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* Those of the ports that are for clients. */}}
{{- define "amqpd.clientPorts" -}}
{{ omit (include "amqpd.ports" . | fromJson) "cluster" "metrics" "metrics-tls" | toJson }}
{{- end }}

{{/* The action of the readiness probe. A kubelet has no client certificate. The pods of a closed cluster stay ready,
because a switchover and amqpd standby reopen reach the HTTP API through the Service. */}}
{{- define "amqpd.readiness" -}}
{{- $settings := include "amqpd.settings" . | fromJson }}
{{- $ports := include "amqpd.ports" . | fromJson }}
{{- if and $ports.http (ne (get $settings "http-tls") "true") -}}
httpGet: {path: "/api/health/checks/is-in-service?closed=ok", port: {{ $ports.http }}}
{{- else if and (or $ports.https $ports.http) (not (get $settings "http-tls-ca")) -}}
httpGet: {path: "/api/health/checks/is-in-service?closed=ok", port: {{ or $ports.https $ports.http }}, scheme: HTTPS}
{{- else -}}
exec: {command: [rabbitmq-diagnostics, -q, check_running]}
{{- end }}
{{- end }}
