targets:
  local/example/service/shop:
    min: 2
    max: 8
    concurrency: 8  # One container serves this many calls at once. haproxy.cfg has it too.
    slo: {p99_latency: 1s}
    parameters: {pool: 10}  # policy/payments.rego reads this.
    actuator: {agent: docker-host, plugin: docker, resource: compose/regent-example/shop}

    # By default, a scale-in waits for two minutes, and takes small steps to a size that has not yet
    # carried the load for a minute. The tour is too short for that. Delete these settings for a
    # real service.
    settings: {scale_down: {stabilization: 20s}, scale_in_check: false}
