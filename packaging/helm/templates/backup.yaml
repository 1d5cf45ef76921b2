{{- $backup := .Values.backup | default dict }}
{{- if $backup.enabled }}
{{- $name := include "amqpd.name" . }}
{{- $job := printf "%s-backup" (trunc 45 $name | trimSuffix "-") }}
{{- $settings := include "amqpd.settings" . | fromJson }}
{{- range list "cluster-secret" "cluster-tls-ca" "node-name" }}
{{- if hasKey $settings . }}{{ fail (printf "backup.enabled does not work with the setting %s" .) }}{{ end }}
{{- end }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $job }}
  labels: {{ include "amqpd.labels" . }}
spec:
  schedule: {{ $backup.schedule | default "0 3 * * *" | quote }}
  suspend: {{ eq (int .Values.replicas) 0 }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      # A job that never gets its volume would otherwise block all later ones.
      activeDeadlineSeconds: {{ $backup.deadlineSeconds | default 21600 | int }}
      template:
        metadata:
          labels: {{ include "amqpd.backupLabels" . }}
        spec:
          restartPolicy: Never
          enableServiceLinks: false
          automountServiceAccountToken: false
          securityContext: {{ toJson .Values.podSecurityContext }}
          {{- range $key, $value := pick .Values "nodeSelector" "tolerations" }}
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
            - name: backup
              image: {{ printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) | quote }}
              imagePullPolicy: {{ .Values.image.pullPolicy }}
              securityContext: {{ include "amqpd.containerSecurity" . }}
              resources: {{ $backup.resources | default dict | toJson }}
              # The cluster port needs no password or certificate, and is open whatever the other listeners are.
              env:
                - {name: AMQPD_CLUSTER_SECRET, valueFrom: {secretKeyRef: {name: {{ include "amqpd.secret" . }}, key: cluster-secret}}}
                - {name: RABBITMQ_DIST_PORT, value: {{ (include "amqpd.ports" . | fromJson).cluster | default 25672 | int | quote }}}
              command:
                - sh
                - -c
                - |
                  for node; do
                    amqpd ctl -q -t 20 -n "$node" check_running && exec amqpd backup -n "$node" --keep {{ $backup.keep | default 7 | int }} /backups
                  done
                  exit 69
                - backup
                {{- range until (int .Values.replicas) }}
                - rabbit@{{ $name }}-{{ . }}.{{ $name }}-nodes
                {{- end }}
              volumeMounts:
                - {name: backups, mountPath: /backups}
          volumes:
            - {name: backups, persistentVolumeClaim: {claimName: {{ required "backup.enabled needs backup.existingClaim" $backup.existingClaim | quote }}}}
{{- end }}
