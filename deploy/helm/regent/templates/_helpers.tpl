{{/* The prefix of object names. Its limit keeps the names of pods and CronJobs valid. */}}
{{- define "regent.name" -}}
{{- $name := contains "regent" .Release.Name | ternary .Release.Name (print .Release.Name "-regent") -}}
{{- .Values.fullnameOverride | default $name | replace "." "-" | trunc 36 | trimSuffix "-" -}}
{{- end }}

{{/* The prefix of objects outside the release's namespace. */}}
{{- define "regent.globalName" -}}
{{ include "regent.name" . }}:{{ .Release.Namespace }}
{{- end }}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "regent.selector" -}}
app.kubernetes.io/name: regent
app.kubernetes.io/instance: {{ (first .).Release.Name | quote }}
app.kubernetes.io/component: {{ index . 1 }}
{{- end }}

{{/* Takes (list ROOT COMPONENT). */}}
{{- define "regent.labels" -}}
{{- $root := first . -}}
{{- $labels := dict "app.kubernetes.io/version" $root.Chart.AppVersion "app.kubernetes.io/managed-by" $root.Release.Service -}}
{{ merge (include "regent.selector" . | fromYaml) $labels $root.Values.commonLabels | toYaml }}
{{- end }}

{{/* The metadata of a namespaced object. Takes (list ROOT COMPONENT NAME). It ends with the labels. */}}
{{- define "regent.metadata" -}}
metadata:
  name: {{ index . 2 }}
  namespace: {{ (first .).Release.Namespace | quote }}
  labels: {{- include "regent.labels" . | nindent 4 }}
{{- end }}

{{/* The annotations of an object that survives uninstallation. */}}
{{- define "regent.keep" -}}
helm.sh/resource-policy: keep
argocd.argoproj.io/sync-options: Delete=false,Prune=false
{{- end }}

{{/* The members' DNS names, separated by spaces. The search path supplies the cluster domain. */}}
{{- define "regent.memberHosts" -}}
{{- $service := print (include "regent.name" .) "-controller" -}}
{{- range $i := until (int .Values.controller.replicas) -}}
{{ if $i }} {{ end }}{{ $service }}-{{ add1 $i }}-0.{{ $service }}.{{ $.Release.Namespace }}.svc
{{- end -}}
{{- end }}

{{/* The numbers of the scaling agents, separated by spaces. */}}
{{- define "regent.agentNumbers" -}}
{{ seq (int .Values.agent.replicas) }}
{{- end }}

{{/* Spreads a component's pods, but lets them share a node if there is no other. Takes (list ROOT COMPONENT). */}}
{{- define "regent.antiAffinity" -}}
podAntiAffinity:
  preferredDuringSchedulingIgnoredDuringExecution:
  {{- range list "kubernetes.io/hostname" "topology.kubernetes.io/zone" }}
  - weight: 100
    podAffinityTerm:
      topologyKey: {{ . }}
      labelSelector:
        matchLabels: {{- include "regent.selector" $ | nindent 10 }}
  {{- end }}
{{- end }}

{{/* Lets a drain evict one of a component's pods at a time. Takes (list ROOT COMPONENT NAME REPLICAS). */}}
{{- define "regent.disruptionBudget" -}}
apiVersion: policy/v1
kind: PodDisruptionBudget
{{ include "regent.metadata" . }}
spec:
  # Each pod has its own workload. maxUnavailable would miscount while one of them has no pod.
  minAvailable: {{ sub (last .) 1 }}
  selector:
    matchLabels: {{- include "regent.selector" . | nindent 6 }}
{{- end }}

{{/* The configuration that all agents share. */}}
{{- define "regent.agentConfig" -}}
region: {{ .Values.region | quote }}
controllers: {{ .Values.agent.controllers | default (include "regent.memberHosts" . | splitList " ") | toJson }}
pki-dir: /secrets/pki
http-address: "{{ .Values.listenAddress }}:7420"
log-format: json
{{- end }}

{{/*
How long a terminating pod waits for its turn. Takes (list ROOT NUMBER_OF_EARLIER_PODS). Each earlier pod adds 30 s,
so that pods whose turn never comes still restart one after another.
*/}}
{{- define "regent.restartWaitSeconds" -}}
{{- $text := toString (first .).Values.controller.restartWait -}}
{{- /* Templates can parse a duration only by adding it to a date. */ -}}
{{- $start := toDate "2006-01-02" "2000-01-01" -}}
{{- $seconds := sub (dateModify $text $start | unixEpoch) (unixEpoch $start) -}}
{{- if or (not (regexMatch "^(0|([0-9]{1,6}[smh])+)$" $text)) (gt $seconds 3600) -}}
  {{- fail "controller.restartWait must be a duration of at most 1h, such as 180s or 3m" -}}
{{- end -}}
{{- add $seconds (mul 30 (last .)) -}}
{{- end }}

{{/* The controllers' StatefulSets and the Deployments of the first COUNT agents, in the order of an upgrade. Takes (list ROOT COUNT). */}}
{{- define "regent.workloads" -}}
{{- $root := first . -}}
{{- $name := include "regent.name" $root -}}
{{- if $root.Values.controller.enabled }}
{{- range $i := until (int $root.Values.controller.replicas) }}
- statefulsets/{{ $name }}-controller-{{ add1 $i }}
{{- end }}
{{- end }}
{{- range $i := until (last . | int) }}
- deployments/{{ $name }}-agent-{{ add1 $i }}
{{- end }}
{{- end }}

{{/* The grace period and the hook with which an agent waits for its turn. Takes (list ROOT WORKLOAD NUMBER_OF_EARLIER_AGENTS). */}}
{{- define "regent.agentTurn" -}}
{{- $root := first . -}}
{{- $earlier := include "regent.workloads" (list $root (last .)) | fromYamlArray -}}
{{- $wait := include "regent.restartWaitSeconds" (list $root (len $earlier)) -}}
{{- $command := list "sh" "-c" ($root.Files.Get "files/agent-pre-stop.sh") "pre-stop" $wait $root.Release.Namespace (index . 1) -}}
gracePeriod: {{ add $wait 30 }}
lifecycle:
  preStop: {exec: {command: {{ concat $command $earlier | toJson }}}}
{{- end }}

{{/* The rule that lets agent-pre-stop.sh read some workloads. Takes a list of RESOURCE/NAME. */}}
{{- define "regent.agentTurnRules" -}}
{{- $resources := list }}{{ $names := list }}
{{- range . }}{{ $resources = append $resources (dir .) }}{{ $names = append $names (base .) }}{{ end -}}
[{apiGroups: [apps], resources: {{ uniq $resources | toJson }}, resourceNames: {{ toJson $names }}, verbs: [get]}]
{{- end }}

{{/* The probes of a daemon. Without a leader, or with stalled decisions, it is live but not ready: a restart would not help. */}}
{{- define "regent.probes" -}}
startupProbe:
  httpGet: {path: "/health?live", port: http, scheme: HTTPS}
  periodSeconds: 2
  timeoutSeconds: 5
  failureThreshold: 300
readinessProbe:
  httpGet: {path: /health, port: http, scheme: HTTPS}
  periodSeconds: 5
  timeoutSeconds: 5
livenessProbe:
  httpGet: {path: "/health?live", port: http, scheme: HTTPS}
  periodSeconds: 10
  timeoutSeconds: 5
  failureThreshold: 6
{{- end }}

{{/*
Completes a pod template with the settings that all pods share. Takes (list ROOT COMPONENT VALUES TEXT).
TEXT is YAML with `metadata`, `spec`, `container`, and `secrets`, which maps folders under /secrets to Secrets.
*/}}
{{- define "regent.pod" -}}
{{- $root := first . -}}
{{- $all := $root.Values -}}
{{- $values := index . 2 -}}
{{- $pod := index . 3 | fromYaml -}}
{{- with $pod.Error }}{{ fail . }}{{ end -}}
{{- $volumes := concat $pod.spec.volumes ($values.extraVolumes | default list) -}}
{{- $mounts := concat $pod.container.volumeMounts ($values.extraVolumeMounts | default list) -}}
{{- range $folder, $secret := $pod.secrets -}}
  {{- $volumes = append $volumes (dict "name" $folder "secret" (dict "secretName" $secret "defaultMode" 0440)) -}}
  {{- $mounts = append $mounts (dict "name" $folder "mountPath" (print "/secrets/" $folder) "readOnly" true) -}}
{{- end -}}
{{- $image := printf "%s:%v" $all.image.repository ($all.image.tag | default $root.Chart.AppVersion) -}}
{{- with $all.image.digest }}{{ $image = print $image "@" . }}{{ end -}}
{{- $container := merge (dict "name" (index . 1) "image" $image "imagePullPolicy" $all.image.pullPolicy
    "securityContext" $all.securityContext "resources" $values.resources "volumeMounts" $mounts
    "terminationMessagePolicy" "FallbackToLogsOnError") $pod.container -}}
{{- with $values.extraEnv }}{{ $_ := set $container "env" (concat ($container.env | default list) .) }}{{ end -}}
{{- $spec := dict "containers" (list $container) "volumes" $volumes "securityContext" $all.podSecurityContext
    "imagePullSecrets" $all.imagePullSecrets -}}
{{- range $key, $value := merge $spec (pick $values "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" "priorityClassName") -}}
  {{- if $value }}{{ $_ := set $pod.spec $key $value }}{{ end -}}
{{- end -}}
{{- $metadata := merge (dict "labels" (include "regent.labels" . | fromYaml)) ($pod.metadata | default dict) -}}
{{- with $values.podLabels }}{{ $_ := merge $metadata (dict "labels" .) }}{{ end -}}
{{- with $values.podAnnotations }}{{ $_ := merge $metadata (dict "annotations" .) }}{{ end -}}
{{ dict "metadata" $metadata "spec" (set $pod.spec "enableServiceLinks" false) | toYaml }}
{{- end }}

{{/* The certificates that either provider issues, as {SECRET: [IDENTITY, HOST...]}. */}}
{{- define "regent.certificates" -}}
{{- $name := include "regent.name" . -}}
{{- $service := print $name "." .Release.Namespace -}}
{{- if .Values.controller.enabled }}
{{- range $i, $host := include "regent.memberHosts" . | splitList " " }}
{{- $names := list (print "member/" (add1 $i)) $host $service (print $service ".svc") (print $service ".svc.cluster.local") "localhost" }}
{{ $name }}-controller-{{ add1 $i }}: {{ concat $names $.Values.certificates.extraHosts | toJson }}
{{- end }}
{{- range $region := .Values.controller.remoteRegions }}
{{- range list 1 2 }}
{{ $name }}-agent-{{ $region }}-{{ . }}: [agent/{{ $region }}/kubernetes-{{ . }}, regent-agent]
{{- end }}
{{- end }}
{{- range concat .Values.certificates.operators (.Values.keda.enabled | ternary (list "keda") list) | uniq }}
{{ $name }}-operator-{{ . }}: [operator/{{ . }}]
{{- end }}
{{- end }}
{{- if and .Values.agent.enabled (not .Values.agent.existingSecret) }}
{{- range include "regent.agentNumbers" . | splitList " " }}
{{ $name }}-agent-{{ . }}: [agent/{{ $.Values.region }}/kubernetes-{{ . }}, regent-agent]
{{- end }}
{{- end }}
{{- end }}

{{/* The port of the node agents' grpc-address, or nothing. */}}
{{- define "regent.nodeGrpcPort" -}}
{{ get .Values.nodeAgents.config "grpc-address" | splitList ":" | last }}
{{- end }}
