targets:
  local/example/service/shop:
    min: 2
    max: 8
    concurrency: 8  # One container serves this many calls at once.
    slo: {p99_latency: 1s}
    parameters: {pool: 10}  # policy/payments.rego reads this.
    actuator: {agent: docker-host, plugin: docker, resource: compose/regent-example/shop}

    # Two times are shortened for the tour. By default, rates cover one minute instead of 10 s, and
    # a scale-in waits for two minutes. Delete `[10s]` and `settings` for a real service.
    histogram: 'traefik_service_request_duration_seconds{service="shop@docker"}[10s]'
    settings: {scale_down: {stabilization: 20s}}
