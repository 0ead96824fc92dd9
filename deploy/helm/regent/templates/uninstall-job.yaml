{{- /* The Job that marks the custom resources as not ready. It and its permissions exist only during an uninstallation. */}}
{{- define "regent.uninstallPod" -}}
metadata:
  # A sidecar would keep the Job from completing.
  labels: {sidecar.istio.io/inject: "false"}
spec:
  serviceAccountName: {{ include "regent.name" . }}-uninstall
  restartPolicy: Never
  volumes: []
files:
  uninstall.sh: {{ .Files.Get "files/uninstall.sh" | toJson }}
  uninstall.rego: {{ .Files.Get "files/uninstall.rego" | toJson }}
container:
  command: [sh, /etc/regent/uninstall.sh]
  args:
  - /api/v1/namespaces/{{ .Release.Namespace }}/serviceaccounts/{{ include "regent.name" . }}-agent
  - policybundles
  {{- range .Values.rbac.namespaces }}
  - namespaces/{{ . }}/scalingtargets
  - namespaces/{{ . }}/circuits
  - namespaces/{{ . }}/rulesets
  {{- else }}
  - scalingtargets
  - circuits
  - rulesets
  {{- end }}
  volumeMounts: []
{{- end }}

{{- /* These apply to all namespaces, because a Role in one that has been deleted would fail the uninstallation. */}}
{{- define "regent.statusRules" }}
- {apiGroups: [regent.example], resources: [scalingtargets, circuits, rulesets, policybundles], verbs: [list]}
- {apiGroups: [regent.example], resources: [scalingtargets/status, circuits/status, rulesets/status, policybundles/status], verbs: [patch]}
{{- end }}

{{- define "regent.uninstallObjects" }}
{{- $name := include "regent.name" . }}
{{- /* This Job reads no Secret, and runs when the controllers are gone. It may use their nodes, or any other. */}}
{{- $values := deepCopy .Values.certificates }}
{{- $_ := set $values "tolerations" (include "regent.withControllerTolerations" (list $ $values) | fromYamlArray) }}
apiVersion: v1
kind: ServiceAccount
{{ include "regent.metadata" (list $ "uninstall" (print $name "-uninstall")) }}
{{- include "regent.grant" (list $ "uninstall" "" "uninstall" (include "regent.statusRules" .)) }}
{{- include "regent.grant" (list $ "uninstall" .Release.Namespace "uninstall-check"
    (printf `[{apiGroups: [""], resources: [serviceaccounts], resourceNames: [%s-agent], verbs: [get]}]` $name)) }}
---
apiVersion: batch/v1
kind: Job
{{ include "regent.metadata" (list $ "uninstall" (print $name "-uninstall")) }}
spec:
  backoffLimit: 2
  # The Job fails before Helm's default timeout of five minutes, so that Helm removes it.
  activeDeadlineSeconds: 240
  # A Job's template is immutable, so one that kubectl apply has created must not stay.
  ttlSecondsAfterFinished: 10
  template: {{- include "regent.pod" (list $ "uninstall" $values (include "regent.uninstallPod" .)) | nindent 4 }}
{{- end }}

{{- if and .Values.rbac.create .Values.agent.enabled }}
{{- range include "regent.uninstallObjects" . | splitList "\n---\n" }}
{{- $object := fromYaml . }}
{{- $_ := set $object.metadata "annotations" (dict "helm.sh/hook" "post-delete"
    "helm.sh/hook-weight" (eq $object.kind "Job" | ternary "1" "0")
    "helm.sh/hook-delete-policy" "before-hook-creation,hook-succeeded,hook-failed") }}
---
{{ toYaml $object }}
{{- end }}
{{- end }}
