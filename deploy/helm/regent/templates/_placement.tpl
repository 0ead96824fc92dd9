{{/*
Returns a component's values with the additions that run its pods only beside a controller. Takes (list ROOT COMPONENT),
where COMPONENT is the key of those values. Without controllers, the values are unchanged.

A kubelet may request a token for every pod that is bound to its node. A pod whose service account leads to the CA's key
therefore belongs on a controller's node, which has the members' keys anyway. A controller counts as soon as it has a
node, so a Job can create the Secrets for which that controller waits.

A node can forge its host name, and a mirror pod with a controller's labels. It cannot forge a label that NodeRestriction
protects, so the pods also get the controllers' node selector and required node affinity. A component's own values only
narrow the choice of nodes.
*/}}
{{- define "regent.besideController" -}}
{{- $root := first . -}}
{{- $component := last . -}}
{{- $controller := $root.Values.controller -}}
{{- $values := get $root.Values $component | deepCopy -}}
{{- if $controller.enabled -}}
  {{- $required := "requiredDuringSchedulingIgnoredDuringExecution" -}}
  {{- $affinity := $values.affinity | default dict -}}

  {{- /* A term without namespaces matches only the pods of the release's namespace. */ -}}
  {{- $term := dict "topologyKey" "kubernetes.io/hostname"
      "labelSelector" (dict "matchLabels" (include "regent.selector" (list $root "controller") | fromYaml)) -}}
  {{- $podAffinity := $affinity.podAffinity | default dict -}}
  {{- $_ := set $podAffinity $required (append (get $podAffinity $required | default list) $term) -}}
  {{- $_ := set $affinity "podAffinity" $podAffinity -}}

  {{- with ((($controller.affinity).nodeAffinity).requiredDuringSchedulingIgnoredDuringExecution).nodeSelectorTerms -}}
    {{- $nodeAffinity := $affinity.nodeAffinity | default dict -}}
    {{- $terms := include "regent.intersectNodeTerms" (list . (get $nodeAffinity $required | default dict).nodeSelectorTerms) | fromYamlArray -}}
    {{- $_ := set $nodeAffinity $required (dict "nodeSelectorTerms" $terms) -}}
    {{- $_ := set $affinity "nodeAffinity" $nodeAffinity -}}
  {{- end -}}

  {{- $nodeSelector := $values.nodeSelector | default dict -}}
  {{- range $label, $value := $controller.nodeSelector -}}
    {{- if ne (dig $label $value $nodeSelector) $value -}}
      {{- fail (printf "%s.nodeSelector and controller.nodeSelector differ in %s, but these pods run only beside a controller: remove it from %s.nodeSelector" $component $label $component) -}}
    {{- end -}}
    {{- $_ := set $nodeSelector $label $value -}}
  {{- end -}}

  {{- $_ := set $values "affinity" $affinity -}}
  {{- $_ := set $values "nodeSelector" $nodeSelector -}}
  {{- $_ := set $values "tolerations" (include "regent.withControllerTolerations" (list $root $values) | fromYamlArray) -}}
  {{- /* With the controllers' priority, a pod can displace others from a full node. */ -}}
  {{- $_ := set $values "priorityClassName" ($values.priorityClassName | default $controller.priorityClassName) -}}
{{- end -}}
{{ toYaml $values }}
{{- end }}

{{/* The controllers' tolerations, followed by those of a component. Takes (list ROOT VALUES). */}}
{{- define "regent.withControllerTolerations" -}}
{{ concat ((first .).Values.controller.tolerations | default list) ((last .).tolerations | default list) | uniq | toYaml }}
{{- end }}

{{/*
The node selector terms for the nodes that match both lists. Takes (list TERMS FURTHER_TERMS); the second may be empty.
The terms of a list are alternatives, so the result has one term for each pair.
*/}}
{{- define "regent.intersectNodeTerms" -}}
{{- $furtherTerms := last . | default (list dict) -}}
{{- range $term := first . }}
{{- range $further := $furtherTerms }}
{{- $both := dict }}
{{- range $key := list "matchExpressions" "matchFields" }}
{{- with concat (get $term $key | default list) (get $further $key | default list) }}{{ $_ := set $both $key . }}{{ end }}
{{- end }}
- {{ toJson $both }}
{{- end }}
{{- end }}
{{- end }}
