apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: mailer
  annotations: {autoscaling.keda.sh/paused-replicas: "0", autoscaling.keda.sh/paused-scale-in: "true"}
spec:
  scaleTargetRef: {name: mailer}
  pollingInterval: 12
  cooldownPeriod: 90
  fallback: {failureThreshold: 5, replicas: 3}
  advanced:
    restoreToOriginalReplicaCount: true
    horizontalPodAutoscalerConfig: {behavior: {scaleUp: {tolerance: 50m}}}
  triggers:
  - type: prometheus
    name: age
    metricType: Value
    metadata:
      serverAddress: https://user:hunter2@metrics.example/
      query: |
        max( # it's in seconds
          mail_age{path=~"a\\.b"})
      threshold: "0.5"
      activationThreshold: "0.1"
  - type: rabbitmq
    metadata: {host: "amqp://user:hunter2@broker.example", queueName: mail, value: "40"}
  - {type: cpu, metricType: AverageValue, metadata: {value: 250m, containerName: app}}
  - {type: cron, metadata: {timezone: Asia/Tokyo, start: 0 22 * * fri, end: 15 6 * * 6, desiredReplicas: "8"}}
  - {type: postgresql, metadata: {query: SELECT 1, targetQueryValue: "9"}}
