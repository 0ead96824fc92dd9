apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: regent
resources:
- ../kubernetes/nodes
- agent.yaml
patches:
- patch: |
    apiVersion: v1
    kind: Service
    metadata: {name: regent-agent}
    spec:
      ports:
      - {name: http, port: 7420}
      - {name: grpc, port: 7421}
- patch: |
    apiVersion: apps/v1
    kind: DaemonSet
    metadata: {name: regent-agent}
    spec:
      template:
        metadata:
          labels: {sidecar.istio.io/inject: "true"}
          # HTTP bypasses the sidecar and still uses the agent's certificate and
          # tokens.
          annotations:
            traffic.sidecar.istio.io/includeInboundPorts: "7421"
            traffic.sidecar.istio.io/excludeOutboundPorts: "7410"
