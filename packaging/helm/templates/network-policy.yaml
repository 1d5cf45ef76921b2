{{- $policy := .Values.networkPolicy | default dict }}
{{- if $policy.enabled }}
{{- $clients := include "amqpd.liveClientPorts" . | fromJson }}
{{- $metrics := include "amqpd.liveMetricsPorts" . | fromJson }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "amqpd.name" . }}
  labels: {{ include "amqpd.labels" . }}
spec:
  podSelector:
    matchLabels: {{ include "amqpd.labels" . }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{ include "amqpd.labels" . }}
    {{- if (.Values.backup | default dict).enabled }}
    - from:
        - podSelector:
            matchLabels: {{ include "amqpd.backupLabels" . }}
      ports:
        - port: {{ (include "amqpd.ports" . | fromJson).cluster | default 25672 | int }}
    {{- end }}
    {{- if and (.Values.standby | default dict).enabled $clients }}{{/* a promotion runs in the standby's pod */}}
    - from:
        - podSelector:
            matchLabels: {{ include "amqpd.standbyLabels" . }}
      ports:
        {{- range $clients }}
        - port: {{ . }}
        {{- end }}
    {{- end }}
    {{- range $peers, $ports := dict "clients" $clients "metrics" $metrics }}
    {{- if $ports }}{{/* a rule without ports would open all */}}
    - from: {{ get $policy $peers | default list | toJson }}
      ports:
        {{- range $ports }}
        - port: {{ . }}
        {{- end }}
    {{- end }}
    {{- end }}
{{- end }}
