{{- if .Values.serviceMonitor.enabled }}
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
    - {port: metrics, interval: {{ .Values.serviceMonitor.interval }}}
{{- end }}
