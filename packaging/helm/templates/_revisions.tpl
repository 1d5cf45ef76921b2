{{/*
Helm changes all objects at once, but the pods are replaced one by one, and after a failure not at all. So an upgrade
must leave in place whatever the pods of earlier revisions use. The templates in this file find out what that is.
Without a cluster, as with `helm template`, lookup finds nothing.
*/}}

{{/* The specs of the release's existing pods, as a JSON list. */}}
{{- define "amqpd.livePods" -}}
{{- $specs := list }}
{{- $labels := include "amqpd.labels" . | fromYaml }}
{{- /* A first installation has no pods, and so needs no permission to list them. */}}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace (include "amqpd.name" .) }}
{{- range (lookup "v1" "Pod" .Release.Namespace "").items }}
{{- if deepEqual $labels (pick (.metadata.labels | default dict) "app.kubernetes.io/name" "app.kubernetes.io/instance") }}
{{- $specs = append $specs .spec }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $specs }}
{{- end }}

{{/* Like amqpd.ports, but with the ports of the existing pods too. A later upgrade closes those that no pod has any more. */}}
{{- define "amqpd.livePorts" -}}
{{- $ports := include "amqpd.ports" . | fromJson }}
{{- range include "amqpd.livePods" . | fromJsonArray }}
{{- range .containers }}
{{- range eq .name "amqpd" | ternary .ports list }}
{{- if not (has .containerPort (values $ports)) }}
{{- $_ := set $ports (hasKey $ports .name | ternary (printf "%s-%v" .name .containerPort) .name) .containerPort }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/* Those of the live ports that are for metrics, and those that are for clients. */}}
{{- define "amqpd.liveMetricsPorts" -}}
{{- $ports := dict }}
{{- range $name, $port := include "amqpd.livePorts" . | fromJson }}
{{- if hasPrefix "metrics" $name }}{{ $_ := set $ports $name $port }}{{ end }}
{{- end }}
{{- toJson $ports }}
{{- end }}
{{- define "amqpd.liveClientPorts" -}}
{{- $ports := dict }}
{{- range $name, $port := include "amqpd.livePorts" . | fromJson }}
{{- if not (regexMatch "^(metrics|cluster)" $name) }}{{ $_ := set $ports $name $port }}{{ end }}
{{- end }}
{{- toJson $ports }}
{{- end }}

{{/*
The Secrets that the chart makes for pods are named after their content, so a change makes a new Secret, and restarts
the pods. Only a new node reads cluster-expect, so the value that follows from replicas is left out, and scaling restarts no pod.
*/}}
{{- define "amqpd.settingsSecret" -}}
{{- $settings := omit (include "amqpd.settings" . | fromJson) "cluster-expect" }}
{{- $content := list $settings (get (.Values.settings | default dict) "cluster-expect") .Values.auth.password }}
{{- include "amqpd.name" . }}-settings-{{ toJson $content | sha256sum | trunc 10 }}
{{- end }}
{{- define "amqpd.definitionsSecret" -}}
{{- if .Values.definitions.existingSecret }}
{{- .Values.definitions.existingSecret }}
{{- else if .Values.definitions.content }}
{{- include "amqpd.name" . }}-definitions-{{ toJson .Values.definitions.content | sha256sum | trunc 10 }}
{{- end }}
{{- end }}

{{/* The annotations with which Helm and Argo CD leave a Secret alone that is no longer in the manifests. */}}
{{- define "amqpd.kept" -}}
{helm.sh/resource-policy: keep, argocd.argoproj.io/sync-options: Prune=false, argocd.argoproj.io/compare-options: IgnoreExtraneous}
{{- end }}
