# A HorizontalPodAutoscaler that follows Regent's decision for the target
# default/shop/deployment/checkout. The namespace comes from this object, and the rest of
# the key from the labels. If the metric is missing, `kubectl describe hpa` shows
# why. Install the chart with externalMetrics.enabled=true.
#
# Regent has already applied stabilization and rate limits, so `behavior` turns off
# the HPA's own. The HPA still ignores changes of up to 10%, unless you set
# `tolerance: 0` next to `policies` (Kubernetes 1.35 and later).
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: checkout
  namespace: shop
spec:
  scaleTargetRef:
    apiVersion: apps/v1
    kind: Deployment
    name: checkout
  minReplicas: 1
  maxReplicas: 100
  metrics:
    - type: External
      external:
        metric:
          name: regent_desired_replicas
          selector:
            matchLabels:
              region: default
              kind: deployment
              target: checkout
        target:
          type: AverageValue
          averageValue: "1"
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 0
      policies:
        - {type: Percent, value: 900, periodSeconds: 15}
    scaleDown:
      stabilizationWindowSeconds: 0
      policies:
        - {type: Percent, value: 100, periodSeconds: 15}
