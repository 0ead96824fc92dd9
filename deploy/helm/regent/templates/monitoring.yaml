{{- $name := include "regent.name" . }}
{{- if .Values.serviceMonitor.enabled }}
{{- $monitors := dict
    "controller" (dict "enabled" .Values.controller.enabled "port" "metrics" "tokens" "tokens"
        "ca" (print $name "-controller-1") "host" (print $name "." .Release.Namespace ".svc"))
    "agent" (dict "enabled" .Values.agent.enabled "port" "metrics" "tokens" "tokens-agent"
        "ca" (print (.Values.agent.existingSecret | default (print $name "-agent")) "-1") "host" "regent-agent")
    "node-agent" (dict "enabled" .Values.nodeAgents.enabled "port" "https" "tokens" "tokens-node-agent"
        "ca" (print $name "-ca-certificate") "host" (print $name "-node-agent." .Release.Namespace ".svc")) }}
{{- range $component, $_ := $monitors }}
{{- if .enabled }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
{{ include "regent.metadata" (list $ $component (print $name "-" $component)) }}
    {{- with $.Values.serviceMonitor.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "regent.selector" (list $ $component) | nindent 6 }}
  endpoints:
  - port: {{ .port }}
    scheme: https
    interval: {{ $.Values.serviceMonitor.interval }}
    honorLabels: true
    authorization:
      credentials: {name: {{ $name }}-{{ .tokens }}, key: viewer}
    tlsConfig:
      serverName: {{ .host }}
      ca:
        secret: {name: {{ .ca }}, key: ca.crt}
{{- end }}
{{- end }}
{{- end }}
{{- if .Values.prometheusRule.enabled }}
{{- $manual := "file:///usr/share/doc/regent/manual.html#runbooks/" }}
{{- $runbooks := .Values.prometheusRule.runbookUrl | default $manual }}
{{- $rules := .Files.Get "files/regent.rules.yml" | replace $manual $runbooks | fromYaml }}
{{- if not .Values.controller.enabled }}
  {{- /* Without controllers, the alerts about their absence would always fire. */}}
  {{- range $group := $rules.groups }}
    {{- range .rules }}
      {{- if contains "absent(" .expr }}{{ $_ := set $group "rules" (without $group.rules .) }}{{ end }}
    {{- end }}
  {{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
{{ include "regent.metadata" (list $ "monitoring" $name) }}
    {{- with .Values.prometheusRule.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec: {{- toYaml $rules | nindent 2 }}
{{- end }}
