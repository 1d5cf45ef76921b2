apiVersion: v1
kind: Service
metadata:
  name: {{ include "amqpd.name" . }}
  labels: {{ include "amqpd.labels" . }}
  annotations: {{ toJson .Values.service.annotations }}
spec:
  type: {{ .Values.service.type }}
  selector: {{ include "amqpd.labels" . }}
  ports:
    {{- range $name, $port := include "amqpd.clientPorts" . | fromJson }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
---
# The nodes discover each other through this service, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "amqpd.name" . }}-nodes
  labels: {{ include "amqpd.labels" . }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{ include "amqpd.labels" . }}
  ports:
    {{- range $name, $port := pick (include "amqpd.ports" . | fromJson) "cluster" "metrics" "metrics-tls" }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
