# Adds the agents of ../kubernetes/nodes to the mesh. Their sidecars terminate the
# mesh's mutual TLS and forward gRPC to loopback.
apiVersion: networking.istio.io/v1
kind: Sidecar
metadata: {name: regent-agent}
spec:
  workloadSelector: {labels: {app.kubernetes.io/name: regent-agent}}
  ingress:
  - port: {number: 7421, protocol: GRPC, name: grpc}
    defaultEndpoint: 127.0.0.1:7421
---
# Only the ingress gateway may send checks and report outcomes.
apiVersion: security.istio.io/v1
kind: AuthorizationPolicy
metadata: {name: regent-agent}
spec:
  selector: {matchLabels: {app.kubernetes.io/name: regent-agent}}
  rules:
  - from: [{source: {namespaces: [istio-ingress]}}]
