{{- /* The CRDs are templates, because Helm never upgrades those in crds/. */ -}}
{{- if .Values.crds.install }}
{{- range .Files.Get "files/crds.yaml" | splitList "\n---\n" }}
{{- with fromYaml . }}
{{- $_ := merge .metadata (dict "labels" (include "regent.labels" (list $ "crds") | fromYaml)) }}
{{- if $.Values.crds.keep }}
{{- $_ := merge .metadata (dict "annotations" (include "regent.keep" $ | fromYaml)) }}
{{- end }}
---
{{ toYaml . }}
{{- end }}
{{- end }}
{{- end }}
