{{- if .Values.controller.enabled }}
{{- $name := include "regent.name" . }}
# Gives each member a DNS name, even before it is ready: readiness needs a quorum.
apiVersion: v1
kind: Service
{{ include "regent.metadata" (list $ "controller" (print $name "-controller")) }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "regent.selector" (list $ "controller") | nindent 4 }}
  ports:
  - {name: agents, port: 7410}
  - {name: metrics, port: 7413}
  - {name: raft, port: 7414}
---
# Sends clients to any ready member.
apiVersion: v1
kind: Service
{{ include "regent.metadata" (list $ "controller" $name) }}
spec:
  selector: {{- include "regent.selector" (list $ "controller") | nindent 4 }}
  ports:
  - {name: https, port: 7413}
  - {name: admin, port: 7415}
  {{- if .Values.keda.enabled }}
  - {name: tls-grpc, port: 7416}
  {{- end }}
{{- $service := .Values.controller.agentService }}
{{- if $service.enabled }}
{{- range $id := untilStep 1 (add1 .Values.controller.replicas | int) 1 }}
---
# An agent reports to every member, so each member needs its own address.
apiVersion: v1
kind: Service
{{ include "regent.metadata" (list $ "controller" (print $name "-controller-" $id)) }}
  {{- with $service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $service.type }}
  {{- with $service.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  publishNotReadyAddresses: true
  selector: {{- include "regent.selector" (list $ "controller") | nindent 4 }}
    apps.kubernetes.io/pod-index: "{{ $id }}"
  ports:
  - {name: agents, port: 7410}
{{- end }}
{{- end }}
{{- if .Values.externalMetrics.enabled }}
---
# The certificate provider adds spec.caBundle.
apiVersion: apiregistration.k8s.io/v1
kind: APIService
metadata:
  name: v1beta1.external.metrics.k8s.io
  labels: {{- include "regent.labels" (list $ "controller") | nindent 4 }}
  {{- if eq .Values.certificates.provider "cert-manager" }}
  annotations: {cert-manager.io/inject-ca-from: {{ .Release.Namespace }}/{{ $name }}-controller-1}
  {{- end }}
spec:
  group: external.metrics.k8s.io
  version: v1beta1
  groupPriorityMinimum: 100
  versionPriority: 100
  service: {name: {{ $name }}, namespace: {{ .Release.Namespace | quote }}, port: 7413}
{{- end }}
{{- end }}
