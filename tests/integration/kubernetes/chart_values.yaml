# Enables the optional parts of the chart, together with deploy/istio/values.yaml.
commonLabels: {team: platform}
controller:
  agentService: {enabled: true, type: ClusterIP}
  remoteRegions: [eu]
  config: {scaling-interval: 2s}
  nodeSelector: {kubernetes.io/os: linux}
  extraEnv: [{name: TZ, value: UTC}]
ingressProxies:
- {kind: contour, namespace: default, selector: app=envoy}
- {kind: haproxy, namespace: default, selector: app=haproxy, port: 1936}
rbac: {namespaces: [shop, team]}
certificates: {operators: [ann]}
prometheus:
  url: https://prometheus.example
  headersSecret: prometheus
  servers:
    thanos: {url: "https://thanos.example/", headersSecret: prometheus, allow: [default/shop]}
externalMetrics: {enabled: true}
keda: {enabled: true}
networkPolicy:
  clients: [{namespaceSelector: {}}]
serviceMonitor: {enabled: true, labels: {release: prometheus}}
prometheusRule: {enabled: true}
extraObjects:
- apiVersion: v1
  kind: Secret
  metadata: {name: prometheus, namespace: "{{ .Release.Namespace }}"}
  stringData: {headers: "X-Scope-OrgID: shop"}
