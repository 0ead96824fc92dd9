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
