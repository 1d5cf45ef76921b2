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
    {{- range $name, $port := include "amqpd.liveClientPorts" . | fromJson }}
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
    {{- range $name, $port := merge (pick (include "amqpd.ports" . | fromJson) "cluster") (include "amqpd.liveMetricsPorts" . | fromJson) }}
    - {name: {{ $name }}, port: {{ $port }}}
    {{- end }}
---
# When all pods start together, the first DNS answer for the service above can be empty, and is cached for up to 30 s.
# This service has its address before the pods start, and leads to any one of them.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "amqpd.name" . }}-join
  labels: {{ include "amqpd.labels" . }}
spec:
  publishNotReadyAddresses: true
  selector: {{ include "amqpd.labels" . }}
  ports:
    - {name: cluster, port: 25672}
