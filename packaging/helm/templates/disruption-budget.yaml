{{- if gt (int .Values.replicas) 1 }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "amqpd.name" . }}
  labels: {{ include "amqpd.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "amqpd.labels" . }}
{{- end }}
