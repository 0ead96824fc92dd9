{{- define "regent.agentFile" -}}
{{- $config := dict "id" "kubernetes" "kubernetes" true "kubernetes-resources" true -}}
{{- with .Values.rbac.namespaces }}{{ $_ := set $config "kubernetes-namespaces" . }}{{ end -}}
{{- if .Values.serviceMonitor.enabled }}{{ $_ := set $config "http-tokens" "/secrets/tokens/tokens" }}{{ end -}}
{{ mergeOverwrite (include "regent.agentConfig" . | fromYaml) $config .Values.agent.config | toYaml }}
{{- end }}

{{- define "regent.agentPod" -}}
{{- $name := print (include "regent.name" .) "-agent" }}
metadata:
  annotations: {checksum/config: {{ include "regent.agentFile" . | sha256sum | quote }}}
secrets:
  pki: {{ .Values.agent.existingSecret | default $name | quote }}
  {{- if .Values.serviceMonitor.enabled }}
  tokens: {{ include "regent.name" . }}-tokens-agent
  {{- end }}
spec:
  serviceAccountName: {{ $name }}
  volumes:
  - {name: state, emptyDir: {}}
  - {name: config, configMap: {name: {{ $name }}}}
  - {name: tmp, emptyDir: {}}
container:
  command: [regent-agent, --config, /etc/regent/regent-agent.yaml]
  ports:
  - {name: http, containerPort: 7420}
  {{- include "regent.probes" . | nindent 2 }}
  volumeMounts:
  - {name: state, mountPath: /var/lib/regent-agent}
  - {name: config, mountPath: /etc/regent, readOnly: true}
  - {name: tmp, mountPath: /tmp}
{{- end }}

{{- if .Values.agent.enabled }}
{{- $metadata := include "regent.metadata" (list $ "agent" (print (include "regent.name" .) "-agent")) }}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
---
apiVersion: v1
kind: ConfigMap
{{ $metadata }}
data:
  regent-agent.yaml: | {{- include "regent.agentFile" . | nindent 4 }}
---
apiVersion: apps/v1
kind: Deployment
{{ $metadata }}
spec:
  replicas: 1
  # In a rolling update, the new pod would wait for the old one with the same ID.
  strategy: {type: Recreate}
  selector:
    matchLabels: {{- include "regent.selector" (list $ "agent") | nindent 6 }}
  template: {{- include "regent.pod" (list $ "agent" .Values.agent (include "regent.agentPod" .)) | nindent 4 }}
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
