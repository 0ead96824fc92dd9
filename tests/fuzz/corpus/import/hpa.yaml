apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: api
  labels: {team: "no", app.kubernetes.io/instance: store}
spec:
  scaleTargetRef: {apiVersion: apps.kruise.io/v1beta1, kind: StatefulSet, name: api}
  minReplicas: 2
  maxReplicas: 50
  metrics:
  - type: ContainerResource
    containerResource: {name: memory, container: app, target: {type: AverageValue, averageValue: 1536Mi}}
  - type: Pods
    pods:
      metric:
        name: sessions
        selector: {matchExpressions: [{key: state, operator: In, values: [busy, idle]}]}
      target: {type: AverageValue, averageValue: 1500m}
  - type: Object
    object:
      describedObject: {apiVersion: networking.k8s.io/v1, kind: Ingress, name: front}
      metric: {name: sessions}
      target: {type: Value, value: 2k}
  - type: External
    external:
      metric: {name: "cloud|backlog", selector: {matchLabels: {queue: mail}}}
      target: {type: AverageValue, averageValue: "30"}
  - type: Resource
    resource: {name: cpu, target: {type: Utilization, averageUtilization: 65}}
  behavior:
    scaleUp:
      stabilizationWindowSeconds: 20
      selectPolicy: Min
      policies: [{type: Percent, value: 40, periodSeconds: 60}, {type: Pods, value: 7, periodSeconds: 30}]
    scaleDown:
      policies: [{type: Pods, value: 1, periodSeconds: 90}]
