{{- $ingress := .Values.ingress | default dict }}
{{- if $ingress.enabled }}
{{- $ports := include "amqpd.ports" . | fromJson }}
{{- $host := required "ingress.enabled needs ingress.host" $ingress.host }}
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ include "amqpd.name" . }}
  labels: {{ include "amqpd.labels" . }}
  annotations: {{ toJson $ingress.annotations }}
spec:
  {{- with $ingress.className }}
  ingressClassName: {{ quote . }}
  {{- end }}
  {{- if or $ingress.tlsSecret .Values.tls.only }}
  tls:
    - {hosts: [{{ quote $host }}], secretName: {{ required "tls.only needs ingress.tlsSecret" $ingress.tlsSecret | quote }}}
  {{- end }}
  rules:
    - host: {{ quote $host }}
      http:
        paths:
          - path: {{ get (include "amqpd.settings" . | fromJson) "http-prefix" | default "/" | quote }}
            pathType: Prefix
            backend:
              service:
                name: {{ include "amqpd.name" . }}
                port: {number: {{ or $ports.http $ports.https | required "the ingress needs a port for the console" }}}
{{- end }}
