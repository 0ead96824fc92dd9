{{- define "regent.agentFile" -}}
{{- $config := dict "kubernetes" true "kubernetes-resources" true -}}
{{- $labels := dict "labels" (append (.Values.agent.config.labels | default list) "failover=kubernetes") -}}
{{- with .Values.rbac.namespaces }}{{ $_ := set $config "kubernetes-namespaces" . }}{{ end -}}
{{- if .Values.serviceMonitor.enabled }}{{ $_ := set $config "http-tokens" "/secrets/tokens/tokens" }}{{ end -}}
{{ mergeOverwrite (include "regent.agentConfig" . | fromYaml) $config .Values.agent.config $labels | toYaml }}
{{- end }}

{{- /* Takes (list ROOT NUMBER). */}}
{{- define "regent.agentPod" -}}
{{- $number := last . }}
{{- with first . }}
{{- $name := print (include "regent.name" .) "-agent" }}
{{- $turn := include "regent.agentTurn" (list . (print "deployments/" $name "-" $number) (sub $number 1)) | fromYaml }}
metadata:
  labels: {regent.example/agent: "{{ $number }}"}
  annotations: {checksum/config: {{ include "regent.agentFile" . | sha256sum | quote }}}
secrets:
  pki: {{ print (.Values.agent.existingSecret | default $name) "-" $number | quote }}
  {{- if .Values.serviceMonitor.enabled }}
  tokens: {{ include "regent.name" . }}-tokens-agent
  {{- end }}
spec:
  serviceAccountName: {{ $name }}
  terminationGracePeriodSeconds: {{ int $turn.gracePeriod }}
  affinity: {{- include "regent.antiAffinity" (list . "agent") | nindent 4 }}
  volumes:
  - {name: state, emptyDir: {}}
  - {name: config, configMap: {name: {{ $name }}}}
  - {name: tmp, emptyDir: {}}
container:
  command: [regent-agent, --config, /etc/regent/regent-agent.yaml, --id, kubernetes-{{ $number }}]
  ports:
  - {name: http, containerPort: 7420}
  {{- include "regent.probes" . | nindent 2 }}
  lifecycle: {{ toJson $turn.lifecycle }}
  volumeMounts:
  - {name: state, mountPath: /var/lib/regent-agent}
  - {name: config, mountPath: /etc/regent, readOnly: true}
  - {name: tmp, mountPath: /tmp}
{{- end }}
{{- end }}

{{- if .Values.agent.enabled }}
{{- $name := print (include "regent.name" .) "-agent" }}
{{- $metadata := include "regent.metadata" (list $ "agent" $name) }}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
---
apiVersion: v1
kind: ConfigMap
{{ $metadata }}
data:
  regent-agent.yaml: | {{- include "regent.agentFile" . | nindent 4 }}
{{- range $number := include "regent.agentNumbers" . | splitList " " }}
---
# Each agent has its own Deployment, because it has its own ID and key.
apiVersion: apps/v1
kind: Deployment
{{ include "regent.metadata" (list $ "agent" (print $name "-" $number)) }}
spec:
  replicas: 1
  # In a rolling update, the new pod would wait for the old one with the same ID.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "regent.selector" (list $ "agent") | nindent 6 }}
      regent.example/agent: "{{ $number }}"
  template: {{- include "regent.pod" (list $ "agent" $.Values.agent (include "regent.agentPod" (list $ $number))) | nindent 4 }}
{{- end }}
{{- if .Values.agent.podDisruptionBudget.enabled }}
---
{{ include "regent.disruptionBudget" (list $ "agent" $name .Values.agent.replicas) }}
  # An agent that is not ready scales nothing, so it must not block a drain.
  unhealthyPodEvictionPolicy: AlwaysAllow
{{- end }}
{{- if .Values.serviceMonitor.enabled }}
---
apiVersion: v1
kind: Service
{{ $metadata }}
spec:
  clusterIP: None
  selector: {{- include "regent.selector" (list $ "agent") | nindent 4 }}
  ports:
  - {name: metrics, port: 7420}
{{- end }}
{{- end }}
