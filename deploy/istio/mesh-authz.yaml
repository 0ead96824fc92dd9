# Replaces mesh.yaml if the agents enforce access control with `authz-decision`. It fails
# closed: no request passes without an agent's approval.
apiVersion: install.istio.io/v1alpha1
kind: IstioOperator
spec:
  meshConfig:
    # The policy and the service must see the same path. This applies to the whole mesh.
    pathNormalization: {normalization: DECODE_AND_MERGE_SLASHES}
    extensionProviders:
    - name: regent
      envoyExtAuthzGrpc:
        service: regent-node-agent.regent.svc.cluster.local
        port: 7421
        timeout: 0.5s
        failOpen: false
        statusOnError: "503"
        # Larger bodies get 413. Remove this line if the policy reads no bodies, because
        # it also prevents streaming.
        includeRequestBodyInCheck: {maxRequestBytes: 1048576, allowPartialMessage: false, packAsBytes: true}
    - name: regent-log
      envoyHttpAls:
        service: regent-node-agent.regent.svc.cluster.local
        port: 7421
        logName: regent
        additionalResponseHeadersToLog: [content-type, grpc-status]
        additionalResponseTrailersToLog: [grpc-status]
