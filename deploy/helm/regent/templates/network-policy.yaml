{{- if .Values.networkPolicy.enabled }}
{{- range $component, $values := dict "controller" .Values.controller "agent" .Values.agent "node-agent" .Values.nodeAgents }}
{{- if $values.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
{{ include "regent.metadata" (list $ $component (print (include "regent.name" $) "-" $component)) }}
spec:
  podSelector:
    matchLabels: {{- include "regent.selector" (list $ $component) | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
  {{- if eq $component "controller" }}
  - ports: [{port: 7414}]
    from:
    - podSelector:
        matchLabels: {{- include "regent.selector" (list $ "controller") | nindent 10 }}
  - ports: [{port: 7410}]
    {{- if not $values.agentService.enabled }}
    from:
    {{- range list "agent" "node-agent" }}
    - podSelector:
        matchLabels: {{- include "regent.selector" (list $ .) | nindent 10 }}
    {{- end }}
    {{- end }}
  {{- if $.Values.nodeAgents.enabled }}
  # Node agents enroll here, even if networkPolicy.clients does not list them.
  - ports: [{port: 7413}]
    from:
    - podSelector:
        matchLabels: {{- include "regent.selector" (list $ "node-agent") | nindent 10 }}
  {{- end }}
  - ports: [{port: 7413}, {port: 7415}{{ if $.Values.keda.enabled }}, {port: 7416}{{ end }}]
  {{- else if eq $component "agent" }}
  - ports: [{port: 7420}]
  {{- else }}
  - ports:
    {{- range include "regent.nodeAgentPorts" $ | fromYaml }}
    - {port: {{ . }}}
    {{- end }}
  {{- end }}
    {{- with $.Values.networkPolicy.clients }}
    from: {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
{{- end }}
{{- end }}
