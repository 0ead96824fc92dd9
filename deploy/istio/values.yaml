# Values for the Helm chart: an agent on every node, behind an Istio sidecar.
nodeAgents:
  enabled: true
  config:
    # The sidecar forwards the Service's gRPC port to this address (agent.yaml).
    grpc-address: 127.0.0.1:7421
    # An Istio route cannot name its circuit. Replace these with your routes.
    authz-routes: [shop.example/pay=payments, shop.example/cart=cart]
  podLabels: {sidecar.istio.io/inject: "true"}
  # HTTP bypasses the sidecar and still uses the agent's own authentication.
  podAnnotations:
    traffic.sidecar.istio.io/includeInboundPorts: "7421"
    traffic.sidecar.istio.io/excludeOutboundPorts: "7410,7413"
