apiVersion: v2
name: regent
description: Policy-driven autoscaling and circuit breaking
type: application
version: 0.1.0
appVersion: 0.1.0
keywords: [autoscaling, circuit-breaker, rego]
