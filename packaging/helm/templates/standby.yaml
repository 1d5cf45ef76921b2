{{- $standby := .Values.standby | default dict }}
{{- if $standby.enabled }}
{{- $name := include "amqpd.standbyName" . }}
{{- $labels := include "amqpd.standbyLabels" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}
  replicas: 1
  # Otherwise an upgrade could not replace a pod that fails because of a wrong flag.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ $labels }}
    spec:
      enableServiceLinks: false
      automountServiceAccountToken: false
      securityContext: {{ toJson .Values.podSecurityContext }}
      {{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
      {{- with $value }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- with .Values.image.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      containers:
        # It has no probes, because a restart does not help a standby whose primary is down.
        - name: standby
          image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ include "amqpd.containerSecurity" . }}
          resources: {{ $standby.resources | default dict | toJson }}
          command: [amqpd, standby, run, /standby/points, "--metrics-listen=:15693"]
          args: {{ $standby.flags | default list | toJson }}
          env:
            - {name: AMQPD_URL, valueFrom: {secretKeyRef: {name: {{ required "standby.enabled needs standby.existingSecret" $standby.existingSecret | quote }}, key: url}}}
          ports:
            - {name: metrics, containerPort: 15693}
          volumeMounts:
            - {name: points, mountPath: /standby}
            - {name: primary, mountPath: /etc/amqpd/primary, readOnly: true}
            - {name: tmp, mountPath: /tmp}
      volumes:
        - {name: primary, secret: {secretName: {{ quote $standby.existingSecret }}}}
        - {name: tmp, emptyDir: {}}
  # The volume outlasts the release.
  volumeClaimTemplates:
    - metadata: {name: points}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $standby.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ $standby.size | default "20Gi" }}}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  clusterIP: None
  selector: {{ $labels }}
  ports:
    - {name: metrics, port: 15693}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{ merge ($labels | fromYaml) .Values.serviceMonitor.labels | toJson }}
spec:
  # The job is amqpd-standby, so that the rules for nodes leave the standby alone.
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{ $labels }}
  endpoints:
    - {port: metrics, interval: {{ quote .Values.serviceMonitor.interval }}}
{{- end }}
{{- end }}
