# Makes the gateway check each request with the agent and report its outcome.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: regent, namespace: istio-ingress}
spec:
  selector: {matchLabels: {istio: ingress}}
  action: CUSTOM
  provider: {name: regent}
  rules: [{}]
---
apiVersion: telemetry.istio.io/v1
kind: Telemetry
metadata: {name: regent, namespace: istio-ingress}
spec:
  selector: {matchLabels: {istio: ingress}}
  accessLogging:
  - providers: [{name: regent-log}]
---
# Reports the streams that are running, which the agent would otherwise take for hung calls.
apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata: {name: regent, namespace: istio-ingress}
spec:
  workloadSelector: {labels: {istio: ingress}}
  configPatches:
  - applyTo: NETWORK_FILTER
    match:
      context: GATEWAY
      listener: {filterChain: {filter: {name: envoy.filters.network.http_connection_manager}}}
    patch:
      operation: MERGE
      value:
        typed_config:
          "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
          access_log_options: {access_log_flush_interval: 1s}
