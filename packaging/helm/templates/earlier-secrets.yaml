{{- /*
The Secrets of earlier revisions stay in the release, unchanged, while a pod mounts them. When no pod mounts a Secret,
one upgrade takes away its annotations, and the next leaves it out, so that Helm deletes it. Because that takes two upgrades,
a cluster can still store a Secret whose name has no checksum, as the chart of 0.7.0 made them.
*/}}
{{- $name := include "amqpd.name" . }}
{{- $current := list (include "amqpd.settingsSecret" .) }}
{{- if not .Values.definitions.existingSecret }}{{ $current = append $current (include "amqpd.definitionsSecret" .) }}{{ end }}
{{- $mounted := list .Values.definitions.existingSecret }}
{{- range include "amqpd.livePods" . | fromJsonArray }}
{{- range .volumes }}{{ $mounted = append $mounted (dig "secret" "secretName" "" .) }}{{ end }}
{{- end }}
{{- range (lookup "v1" "Secret" .Release.Namespace "").items }}
{{- $annotations := .metadata.annotations | default dict }}
{{- $ours := eq (get $annotations "meta.helm.sh/release-name") $.Release.Name }}
{{- $forPods := regexMatch (printf "^%s-(settings|definitions)(-[0-9a-f]{10})?$" (regexQuoteMeta $name)) .metadata.name }}
{{- $inUse := has .metadata.name $mounted }}
{{- if and $ours $forPods (not (has .metadata.name $current)) (or $inUse (hasKey $annotations "helm.sh/resource-policy")) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .metadata.name }}
  labels: {{ include "amqpd.labels" $ }}
  {{- if $inUse }}
  annotations: {{ include "amqpd.kept" $ }}
  {{- end }}
data: {{ toJson .data }}
{{- end }}
{{- end }}
