{{- /* The Secrets that `regent auth cert sync` maintains, as a list of --FLAG=SECRET[=VALUE]. */}}
{{- define "regent.pkiSecrets" -}}
{{- $name := include "regent.name" . }}
{{- if .Values.controller.enabled }}
- --tokens={{ $name }}-tokens=viewer
{{- if eq .Values.certificates.provider "job" }}
- --ca={{ $name }}-ca
{{- range $secret, $names := include "regent.certificates" . | fromYaml }}
- --certificate={{ $secret }}={{ join "," $names }}
{{- end }}
{{- if .Values.nodeAgents.enabled }}
- --issuer={{ $name }}-node-issuer={{ .Values.region }}
- --ca-certificate={{ $name }}-ca-certificate
{{- end }}
{{- end }}
{{- end }}
{{- if and .Values.agent.enabled .Values.serviceMonitor.enabled }}
- --tokens={{ $name }}-tokens-agent=viewer
{{- end }}
{{- if .Values.nodeAgents.enabled }}
- --tokens={{ $name }}-tokens-node-agent=viewer
{{- end }}
{{- if .Values.externalMetrics.enabled }}
- --front-proxy={{ $name }}-front-proxy
{{- end }}
{{- end }}

{{- define "regent.pkiPod" -}}
metadata:
  # A sidecar would keep the Job from completing.
  labels: {sidecar.istio.io/inject: "false"}
spec:
  serviceAccountName: {{ include "regent.name" . }}-pki
  restartPolicy: Never
  volumes:
  - {name: tmp, emptyDir: {medium: Memory}}
container:
  command: [regent, auth, cert, sync, {{ .Release.Namespace | quote }}]
  args:
  - --cluster={{ .Values.clusterName }}
  - --valid={{ .Values.certificates.validityDays }}d
  {{- include "regent.pkiSecrets" . | nindent 2 }}
  {{- if and .Values.externalMetrics.enabled (eq .Values.certificates.provider "job") }}
  - --api-service=v1beta1.external.metrics.k8s.io
  {{- end }}
  volumeMounts:
  - {name: tmp, mountPath: /tmp}
{{- end }}

{{- define "regent.pkiRules" }}
# RBAC cannot limit create to certain names.
- {apiGroups: [""], resources: [secrets], verbs: [create]}
- apiGroups: [""]
  resources: [secrets]
  verbs: [get, patch]
  resourceNames:
  {{- range include "regent.pkiSecrets" . | fromYamlArray }}
  - {{ index (splitList "=" .) 1 }}
  {{- end }}
{{- end }}

{{- if include "regent.pkiSecrets" . }}
{{- $name := print (include "regent.name" .) "-pki" }}
{{- $pod := include "regent.pod" (list $ "pki" .Values.certificates (include "regent.pkiPod" .)) }}
apiVersion: v1
kind: ServiceAccount
{{ include "regent.metadata" (list $ "pki" $name) }}
---
# A Job's template is immutable, so its name changes with the template. The other pods
# start when their Secrets exist.
apiVersion: batch/v1
kind: Job
{{ include "regent.metadata" (list $ "pki" (print $name "-" (sha256sum $pod | trunc 8))) }}
spec:
  backoffLimit: 10
  template: {{- $pod | nindent 4 }}
---
apiVersion: batch/v1
kind: CronJob
{{ include "regent.metadata" (list $ "pki" $name) }}
spec:
  schedule: {{ .Values.certificates.renewalSchedule | quote }}
  # A run that is stuck must not prevent later renewals.
  concurrencyPolicy: Replace
  successfulJobsHistoryLimit: 1
  jobTemplate:
    spec:
      backoffLimit: 3
      template: {{- $pod | nindent 8 }}
{{- if .Values.rbac.create }}
{{- include "regent.grant" (list $ "pki" .Release.Namespace "pki" (include "regent.pkiRules" .)) }}
{{- if .Values.externalMetrics.enabled }}
{{- include "regent.grant" (list $ "pki" "kube-system" "front-proxy"
    `[{apiGroups: [""], resources: [configmaps], resourceNames: [extension-apiserver-authentication], verbs: [get]}]`) }}
{{- if eq .Values.certificates.provider "job" }}
{{- include "regent.grant" (list $ "pki" "" "api-service"
    `[{apiGroups: [apiregistration.k8s.io], resources: [apiservices], resourceNames: [v1beta1.external.metrics.k8s.io], verbs: [patch]}]`) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
