apiVersion: v2
name: regent
description: Policy-driven autoscaling and circuit breaking
type: application
version: 0.1.0
appVersion: 0.1.0
# The pods of a StatefulSet have a label with their number since this version.
kubeVersion: ">=1.28.0-0"
keywords: [autoscaling, circuit-breaker, rego]
