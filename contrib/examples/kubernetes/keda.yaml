# A KEDA ScaledObject that follows Regent's decision for the target
# default/shop/deployment/checkout. An unambiguous part of the key also works, as in
# /v1/keda/checkout.
#
# To scale from zero without a polling delay, use the gRPC trigger instead:
#
#	type: external-push # or external
#	metadata: {scalerAddress: "regent.regent.svc:7416", enableTLS: "true", region: default,
#	    target: checkout}
#
# Both need keda-authentication.yaml.
#
# If Regent has no decision, it returns an error. KEDA then keeps the current replica
# count, or applies `fallback`.
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: checkout
  namespace: shop
spec:
  scaleTargetRef:
    name: checkout
  minReplicaCount: 1
  maxReplicaCount: 100
  triggers:
    - type: metrics-api
      metricType: AverageValue
      metadata:
        url: https://regent.regent.svc:7413/v1/keda/default/shop/deployment/checkout
        valueLocation: desired
        targetValue: "1"
        authModes: tls
      authenticationRef:
        name: regent
