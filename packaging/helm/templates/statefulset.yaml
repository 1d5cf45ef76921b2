{{- $name := include "amqpd.name" . }}
{{- $labels := include "amqpd.labels" . }}
{{- $image := printf "%s:%s" .Values.image.repository (.Values.image.tag | default .Chart.AppVersion) }}
{{- $asksNode := eq .Values.zone.from "node" }}
{{- $step := int .Values.stopStepSeconds }}
{{- $settings := include "amqpd.settings" . | fromJson }}
{{- $readsOwnSecret := not (or .Values.auth.existingSecret .Values.auth.password (hasKey $settings "default-pass")) }}
{{- /* Settings and extraEnv may refer to the password as $(AMQPD_DEFAULT_PASS), which such a pod usually lacks. */}}
{{- $password := ternary "$(RABBITMQ_DEFAULT_PASS)" "$(AMQPD_DEFAULT_PASS)" $readsOwnSecret }}
{{- /* An upgrade with --reuse-values may lack the key. */}}
{{- $persists := ne (toString .Values.persistence.enabled) "false" }}
{{- $secrets := dict "settings" (include "amqpd.settingsSecret" .) }}
{{- with .Values.tls.existingSecret }}{{ $_ := set $secrets "tls" . }}{{ end }}
{{- with include "amqpd.definitionsSecret" . }}{{ $_ := set $secrets "definitions" . }}{{ end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ $labels }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  # A node is not ready until it reaches a majority, so the pods must start together. Updates go one by one.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  minReadySeconds: 10
  selector:
    matchLabels: {{ $labels }}
  template:
    metadata:
      labels: {{ merge (fromYaml $labels) (.Values.podLabels | default dict) | toJson }}
      annotations: {{ .Values.podAnnotations | default dict | toJson }}
    spec:
      # Kubernetes would otherwise set AMQPD_PORT and similar variables.
      enableServiceLinks: false
      automountServiceAccountToken: {{ $asksNode }}
      terminationGracePeriodSeconds: {{ add (mul 3 $step) 30 }}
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
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: topology.kubernetes.io/zone
          whenUnsatisfiable: {{ .Values.zone.whenUnsatisfiable }}
          labelSelector:
            matchLabels: {{ $labels }}
      affinity:
        {{- range $key, $value := .Values.affinity }}
        {{ $key }}: {{ toJson $value }}
        {{- end }}
        {{- if not (hasKey .Values.affinity "podAntiAffinity") }}
        # This is not a second spread constraint, because the scheduler ignores them all for a host without a zone.
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{ $labels }}
        {{- end }}
      {{- if $asksNode }}
      serviceAccountName: {{ $name }}
      initContainers:
        - name: zone
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ include "amqpd.containerSecurity" . }}
          resources: {{ toJson .Values.resources }}
          command: [python3, -c, {{ .Files.Get "zone.py" | quote }}]
          args:
            - https://kubernetes.default.svc/api/v1/nodes/$(NODE)
            - /var/run/secrets/kubernetes.io/serviceaccount
            - /settings/amqpd.yaml
            - /zone/amqpd.yaml
          env:
            - {name: NODE, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
          volumeMounts:
            - {name: settings, mountPath: /settings, readOnly: true}
            - {name: zone, mountPath: /zone}
      {{- end }}
      containers:
        - name: amqpd
          image: {{ quote $image }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          securityContext: {{ include "amqpd.containerSecurity" . }}
          resources: {{ toJson .Values.resources }}
          env:
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            - {name: POD_ZONE, valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}}
            - {name: AMQPD_CONFIG, value: /etc/amqpd/{{ ternary "zone" "settings" $asksNode }}/amqpd.yaml}
            {{- if not (hasKey $settings "cluster-secret") }}
            - {name: AMQPD_CLUSTER_SECRET, valueFrom: {secretKeyRef: {name: {{ include "amqpd.secret" . }}, key: cluster-secret}}}
            {{- end }}
            {{- if $readsOwnSecret }}
            # The second variable wins if its key exists; see secrets.yaml.
            - {name: RABBITMQ_DEFAULT_PASS, valueFrom: {secretKeyRef: {name: {{ $name }}, key: password}}}
            - {name: AMQPD_DEFAULT_PASS, valueFrom: {secretKeyRef: {name: {{ $name }}, key: earlier-password, optional: true}}}
            {{- else if not (hasKey $settings "default-pass") }}
            - {name: AMQPD_DEFAULT_PASS, valueFrom: {secretKeyRef: {name: {{ .Values.auth.existingSecret | default $secrets.settings }}, key: password}}}
            {{- end }}
            # Commands find the node by its data directory, and Kubernetes expands $(NAME) only here.
            {{- range $key, $value := $settings }}
            {{- if or (eq $key "data-dir") (regexMatch `\$\((POD|AMQPD)_\w+\)` $value) }}
            - {name: AMQPD_{{ upper $key | replace "-" "_" }}, value: {{ replace "$(AMQPD_DEFAULT_PASS)" $password $value | quote }}}
            {{- end }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . | replace "$(AMQPD_DEFAULT_PASS)" $password }}
            {{- end }}
          ports:
            {{- range $name, $port := include "amqpd.ports" . | fromJson }}
            - {name: {{ $name }}, containerPort: {{ $port }}}
            {{- end }}
          # ping also passes while the node waits for a majority, which no restart would bring back.
          startupProbe:
            exec: {command: [rabbitmq-diagnostics, -q, ping]}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 720
          livenessProbe:
            exec: {command: [rabbitmq-diagnostics, -q, ping]}
            periodSeconds: 30
            timeoutSeconds: 20
            failureThreshold: 6
          readinessProbe:
            {{ include "amqpd.readiness" . }}
            periodSeconds: 5
            timeoutSeconds: 5
          lifecycle:
            preStop:
              exec:
                command: [bash, -c, {{ .Files.Get "pre-stop.sh" | quote }}, pre-stop, {{ quote $step }}]
          volumeMounts:
            - {name: data, mountPath: /var/lib/rabbitmq}
            - {name: tmp, mountPath: /tmp}
            {{- if $asksNode }}
            - {name: zone, mountPath: /etc/amqpd/zone, readOnly: true}
            {{- end }}
            {{- range $volume, $_ := $secrets }}
            - {name: {{ $volume }}, mountPath: /etc/amqpd/{{ $volume }}, readOnly: true}
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        {{- if $asksNode }}
        - {name: zone, emptyDir: {medium: Memory}}
        {{- end }}
        {{- range $volume, $secret := $secrets }}
        - {name: {{ $volume }}, secret: {secretName: {{ quote $secret }}}}
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  {{- if not $persists }}
        - {name: data, emptyDir: {}}
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.persistence.size }}}
  {{- end }}
