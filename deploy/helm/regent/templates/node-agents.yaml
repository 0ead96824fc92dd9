{{- define "regent.nodeAgentFile" -}}
{{- $config := dict "pki-dir" "/secrets/pki" "http-tokens" "/secrets/tokens/tokens" "kubernetes-audience" "regent" -}}
{{ mergeOverwrite (include "regent.agentConfig" . | fromYaml) $config .Values.nodeAgents.config | toYaml }}
{{- end }}

{{- define "regent.nodeAgentPod" -}}
{{- $name := print (include "regent.name" .) "-node-agent" }}
{{- $host := print $name "." .Release.Namespace }}
files:
  regent-agent.yaml: {{ include "regent.nodeAgentFile" . | toJson }}
secrets:
  tokens: {{ include "regent.name" . }}-tokens-node-agent
spec:
  serviceAccountName: {{ $name }}
  volumes:
  - {name: state, emptyDir: {}}
  - {name: tmp, emptyDir: {}}
  - name: pki
    csi:
      driver: csi.cert-manager.io
      readOnly: true
      volumeAttributes:
        csi.cert-manager.io/issuer-name: {{ $name }}
        csi.cert-manager.io/common-name: ${POD_NAME}
        csi.cert-manager.io/uri-sans: spiffe://{{ .Values.clusterName }}/agent/{{ .Values.region }}/${POD_NAME}
        csi.cert-manager.io/dns-names: regent-agent,{{ $host }},{{ $host }}.svc,{{ $host }}.svc.cluster.local
        csi.cert-manager.io/key-usages: digital signature,server auth,client auth
        {{- /* A quarter of the issuer's lifetime, because the issuer always has a third left. */}}
        csi.cert-manager.io/duration: {{ mul .Values.certificates.validityDays 6 }}h
        {{- with .Values.podSecurityContext.fsGroup }}
        csi.cert-manager.io/fs-group: {{ int . | quote }}
        {{- end }}
container:
  command: [regent-agent, --config, /etc/regent/regent-agent.yaml, --id, $(POD_NAME)]
  env:
  - name: POD_NAME
    valueFrom: {fieldRef: {fieldPath: metadata.name}}
  ports:
  - {name: http, containerPort: 7420}
  {{- include "regent.probes" . | nindent 2 }}
  volumeMounts:
  - {name: state, mountPath: /var/lib/regent-agent}
  - {name: tmp, mountPath: /tmp}
  - {name: pki, mountPath: /secrets/pki, readOnly: true}
{{- end }}

{{- if .Values.nodeAgents.enabled }}
{{- $name := include "regent.name" . }}
{{- $metadata := include "regent.metadata" (list $ "node-agent" (print $name "-node-agent")) }}
apiVersion: v1
kind: ServiceAccount
{{ $metadata }}
{{- if .Values.rbac.create }}
{{- include "regent.grant" (list $ "node-agent" "" "token-reviews"
    `[{apiGroups: [authentication.k8s.io], resources: [tokenreviews], verbs: [create]}]`) }}
{{- end }}
---
# Regent trusts this intermediate CA only for the agents of one region.
apiVersion: cert-manager.io/v1
kind: Issuer
{{ $metadata }}
spec:
  ca: {secretName: {{ $name }}-node-issuer}
---
# Routes each client to the agent on its own node.
apiVersion: v1
kind: Service
{{ $metadata }}
spec:
  internalTrafficPolicy: Local
  # A node has no other agent, so its clients need not wait for the next readiness probe.
  publishNotReadyAddresses: true
  selector: {{- include "regent.selector" (list $ "node-agent") | nindent 4 }}
  ports:
  - {name: https, port: 7420}
  {{- with include "regent.nodeGrpcPort" . }}
  - {name: grpc, port: {{ . }}}
  {{- end }}
---
apiVersion: apps/v1
kind: DaemonSet
{{ $metadata }}
spec:
  selector:
    matchLabels: {{- include "regent.selector" (list $ "node-agent") | nindent 6 }}
  template: {{- include "regent.pod" (list $ "node-agent" .Values.nodeAgents (include "regent.nodeAgentPod" .)) | nindent 4 }}
{{- end }}
