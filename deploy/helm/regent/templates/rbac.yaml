{{- /*
A role and its binding to a component's service account. Takes (list ROOT COMPONENT NAMESPACE SUFFIX RULES).
Without NAMESPACE, they are cluster-wide.
*/}}
{{- define "regent.grant" }}
{{- $root := first . }}
{{- $kind := empty (index . 2) | ternary "ClusterRole" "Role" }}
{{- $metadata := dict "name" (print (include "regent.globalName" $root) ":" (index . 3)) "labels" (include "regent.labels" . | fromYaml) }}
{{- with index . 2 }}{{ $_ := set $metadata "namespace" . }}{{ end }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}
metadata: {{- toYaml $metadata | nindent 2 }}
rules: {{ last . }}
---
apiVersion: rbac.authorization.k8s.io/v1
kind: {{ $kind }}Binding
metadata: {{- toYaml $metadata | nindent 2 }}
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: {{ $kind }}, name: {{ quote $metadata.name }}}
subjects:
- {kind: ServiceAccount, name: {{ include "regent.name" $root }}-{{ index . 1 }}, namespace: {{ quote $root.Release.Namespace }}}
{{- end }}

{{- define "regent.workloadRules" }}
{{- $builtIn := list (dict "apiGroup" "apps" "resources" (list "deployments" "statefulsets" "replicasets"))
    (dict "apiGroup" "" "resources" (list "replicationcontrollers")) }}
{{- range concat $builtIn .Values.rbac.scalableResources }}
- apiGroups: [{{ quote .apiGroup }}]
  resources: [{{ join ", " .resources }}]
  verbs: [list, watch]
- apiGroups: [{{ quote .apiGroup }}]
  resources: [{{ join "/scale, " .resources }}/scale]
  verbs: [get, patch]
{{- end }}
# Other autoscalers on the same workloads.
- {apiGroups: [autoscaling], resources: [horizontalpodautoscalers], verbs: [list, watch]}
- {apiGroups: [keda.sh], resources: [scaledobjects], verbs: [list, watch]}
# Why a StatefulSet cannot create pods.
- {apiGroups: [""], resources: [events], verbs: [list, watch]}
# Metrics. In the custom and external APIs, each metric is a resource.
- {apiGroups: [""], resources: [pods], verbs: [list, watch]}
- {apiGroups: [metrics.k8s.io], resources: [pods], verbs: [list]}
- {apiGroups: [custom.metrics.k8s.io, external.metrics.k8s.io], resources: ["*"], verbs: [get, list]}
{{- if .Values.rbac.patchPods }}
# The deletion cost of idle pods.
- {apiGroups: [""], resources: [pods], verbs: [patch]}
{{- end }}
# Custom resources.
- {apiGroups: [regent.example], resources: [scalingtargets, circuits, rulesets], verbs: [list, watch]}
- {apiGroups: [regent.example], resources: [scalingtargets/status, circuits/status, rulesets/status], verbs: [patch]}
- {apiGroups: [""], resources: [events], verbs: [create, patch]}
{{- end }}

{{- define "regent.bundleRules" }}
- {apiGroups: [regent.example], resources: [policybundles], verbs: [list, watch]}
- {apiGroups: [regent.example], resources: [policybundles/status], verbs: [patch]}
{{- end }}

{{- if and .Values.rbac.create .Values.agent.enabled }}
{{- range .Values.rbac.namespaces | default (list "") }}
{{- include "regent.grant" (list $ "agent" . "agent" (include "regent.workloadRules" $)) }}
{{- end }}
{{- include "regent.grant" (list $ "agent" "" "bundles" (include "regent.bundleRules" $)) }}
{{- range prepend .Values.rbac.bundleNamespaces .Release.Namespace | uniq }}
{{- include "regent.grant" (list $ "agent" . "bundle-sources" `[{apiGroups: [""], resources: [configmaps], verbs: [list, watch]}]`) }}
{{- end }}
{{- if .Values.rbac.namespaces }}
{{- $proxyNamespaces := dict }}
{{- range .Values.ingressProxies }}{{ $_ := set $proxyNamespaces .namespace true }}{{ end }}
{{- range $namespace, $_ := $proxyNamespaces }}
{{- include "regent.grant" (list $ "agent" $namespace "ingress-proxies" `[{apiGroups: [""], resources: [pods], verbs: [list, watch]}]`) }}
{{- end }}
{{- /* Events about cluster-scoped objects belong in the namespace default. */}}
{{- include "regent.grant" (list $ "agent" "default" "bundle-events" `[{apiGroups: [""], resources: [events], verbs: [create, patch]}]`) }}
{{- end }}
{{- end }}

{{- if and .Values.rbac.create .Values.rbac.aggregateToUserRoles }}
{{- range $role, $verbs := dict "view" "get, list, watch" "edit" "create, update, patch, delete, deletecollection" }}
---
# Kubernetes aggregates view into edit, and edit into admin.
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: {{ include "regent.globalName" $ }}:{{ $role }}
  labels: {{- include "regent.labels" (list $ "crds") | nindent 4 }}
    rbac.authorization.k8s.io/aggregate-to-{{ $role }}: "true"
rules:
- {apiGroups: [regent.example], resources: [scalingtargets, circuits, rulesets], verbs: [{{ $verbs }}]}
{{- end }}
{{- end }}
