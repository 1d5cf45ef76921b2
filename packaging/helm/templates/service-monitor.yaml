{{- if .Values.serviceMonitor.enabled }}
{{- $ports := include "amqpd.ports" . | fromJson }}
{{- $path := get (include "amqpd.settings" . | fromJson) "metrics-path" | default "/metrics" }}
{{- $cluster := dict "targetLabel" "broker_cluster" "replacement" (printf "%s/%s" .Release.Namespace .Release.Name) }}
{{- $common := dict "port" "metrics" "interval" .Values.serviceMonitor.interval }}
{{- if not $ports.metrics }}
{{- $_ := required "serviceMonitor needs a port for the metrics" (get $ports "metrics-tls") }}
{{- $ca := dict "secret" (dict "name" .Values.tls.existingSecret "key" "ca.crt") }}
{{- $host := printf "%s.%s.svc" (include "amqpd.name" .) .Release.Namespace }}
{{- $common = merge (dict "port" "metrics-tls" "scheme" "https" "tlsConfig" (dict "ca" $ca "serverName" $host)) $common }}
{{- end }}
{{- range $key, $value := .Values.serviceMonitor.endpoint }}{{ $_ := set $common $key $value }}{{ end }}
{{- $relabelings := prepend ($common.relabelings | default list) $cluster }}
{{- $job := dict "targetLabel" "job" "replacement" "amqpd-queues" }}
{{- $families := dict "family" (list "queue_metrics" "stream_consumer_metrics") }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "amqpd.name" . }}
  labels: {{ merge (include "amqpd.labels" . | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  # The alert rules and the dashboard expect job="amqpd". The default is the name of the service.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ include "amqpd.labels" . }}
  endpoints:
    - {{ merge (dict "path" $path "relabelings" $relabelings) $common | toJson }}
    - {{ merge (dict "path" (printf "%s/detailed" $path) "params" $families "relabelings" (append $relabelings $job)) $common | toJson }}
{{- end }}
