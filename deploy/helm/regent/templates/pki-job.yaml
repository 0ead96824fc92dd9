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
  - --delete-finished-pods={{ include "regent.selector" (list . "pki") | replace "\"" "" | replace ": " "=" | replace "\n" "," }}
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
# The finished pods of earlier runs, whose names are random.
- {apiGroups: [""], resources: [pods], verbs: [deletecollection]}
{{- end }}

{{- if include "regent.pkiSecrets" . }}
{{- $name := print (include "regent.name" .) "-pki" }}
{{- /* With cert-manager, the Job cannot read the CA's key, but can still add an administrator's token. */}}
{{- $values := include "regent.besideController" (list $ "certificates") | fromYaml }}
{{- $pod := include "regent.pod" (list $ "pki" $values (include "regent.pkiPod" .)) }}
apiVersion: v1
kind: ServiceAccount
{{ include "regent.metadata" (list $ "pki" $name) }}
---
# A Job's template is immutable, so its name changes with the template. The other pods
# start when their Secrets exist. This Job does not expire, because Argo CD and Flux would
# create it again and again. The CronJob's next run deletes its pod instead.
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
      # A node can get the token of a finished pod until the pod is deleted. An hour is long
      # enough to read its log, and for the usual alert on a Job that has failed for 15 minutes.
      ttlSecondsAfterFinished: 3600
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
