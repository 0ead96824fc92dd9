# Registers the agents as Istio extension providers, under the names that policy.yaml
# uses. Run `istioctl install -f mesh.yaml`, or add the extensionProviders to the
# ConfigMap `istio`.
#
# This configuration fails open. For access control, use mesh-authz.yaml.
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
spec:
  meshConfig:
    extensionProviders:
    - name: regent
      envoyExtAuthzGrpc:
        service: regent-node-agent.regent.svc.cluster.local
        port: 7421
        timeout: 0.2s
        failOpen: true # Allow all requests if the agent is down.
    - name: regent-log
      envoyHttpAls:
        service: regent-node-agent.regent.svc.cluster.local
        port: 7421
        logName: regent
        additionalResponseHeadersToLog: [content-type, grpc-status]
        additionalResponseTrailersToLog: [grpc-status]
