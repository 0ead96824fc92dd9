# The cases of bench_real_servers.py. Each is a scenario of `regent policy simulate`, with two more
# keys. `batch` says which cases run together, and `figures` what is compared. A figure such as
# `metrics.cpu_avg@50` is that field of the policy's input at second 50. The batch `kubernetes` runs
# in pods, and the others in pools.
#
# The label `scaling` selects a rule of sizes.rego, or the step rule of the harm search.
all:
  batch: calls
  duration: 70s
  instances: 2
  workers: 4
  call_duration: 0.4s
  load: 12 # Two replicas can serve 20 calls/s.
  noise: 0
  startup: 2s
  # These four keys describe the HAProxy of `regent integrate`.
  timeout: 2s
  max_queue_time: 60s
  cancels: 1
  arrivals: 1
  events: []
  target: {concurrency: 4, labels: {scaling: fixed}, settings: {window: 30s}}

scenarios:
  # The first two mixes do not change, because the call time is a mean over minutes, and the real
  # load begins earlier than the model's.
  several-costs:
    load: 6
    events:
      - {load: 1.2, call_duration: 1.2s}
      - {load: 4, call_duration: 0.005s}
    figures: [failed, p99_ms, metrics.request_rate@60, capacity.call_time_s@60]
  cheap-flood:
    events: [{cheap_requests: 40, call_duration: 0.002s}]
    figures: &flood
      - failed
      - metrics.request_rate@60
      - capacity.rate@60
      - metrics.error_rate@60
      - capacity.call_time_s@60
  refused-flood:
    events: [{from: 20s, refused_requests: 40}]
    figures: *flood
  abandoned-flood:
    events: [{from: 20s, abandoned_requests: 40}]
    figures: *flood

  # The two working replicas could serve all calls of the first case, but not of the second.
  broken-replica:
    instances: 3
    load: 18
    events: &broken [{from: 10s, instance: 2, fails: 1}]
    figures: &failures [failed, p99_ms, metrics.error_rate@60]
  broken-replica-overload:
    instances: 3
    load: 36
    events: *broken
    figures: *failures

  burst:
    events: &burst [{from: 20s, to: 28s, load: 4}]
    figures: &overload [failed, p50_ms, metrics.request_rate@50]
  burst-retries:
    tries: 3
    events: *burst
    figures: *overload
  ramp:
    events: &ramp [{from: 15s, to: 45s, ramp: 15s, load: 3}]
    figures: *overload
  ramp-retries:
    tries: 3
    events: *ramp
    figures: *overload

  slow-actuator:
    batch: sizes
    duration: 90s
    actuation_delay: 15s
    events: [{from: 20s, load: 3}]
    target: {concurrency: 4, labels: {scaling: grows}, settings: {window: 30s}}
    figures: [failed, replica_s, ready_replicas@40, ready_replicas@50, ready_replicas@60]
  draining:
    batch: sizes
    instances: 4
    workers: 8
    call_duration: 10s
    timeout: 20s
    load: 1.2
    drain_time: 15s # The longest call.
    target:
      min: 2 # With `concurrency`, a guard would delay the scale-in.
      labels: {scaling: halves}
      settings: {window: 30s, scale_down: {stabilization: 0s}}
    figures: [failed, first_change_s, replica_s, existing_replicas@30]

  cpu-agents:
    batch: sizes
    instances: 3
    load: 18
    cpu: 1
    instance_agents: 1
    figures: [metrics.cpu_avg@60, metrics.request_rate@60]
  step-rule:
    batch: sizes
    duration: 130s
    load: 10
    cpu: 1
    instance_agents: 1
    events: [{from: 20s, load: 3.4}]
    target: {concurrency: 4, labels: {scaling: steps}, settings: {window: 30s}}
    figures: [failed, first_change_s, last_size, replica_s]
  late-average:
    batch: sizes
    duration: 200s
    load: 8
    cpu: 1
    cpu_query_delay: 60s
    events: [{from: 30s, load: 2.2}]
    target:
      # Like CloudWatch, the query has one value for each minute of the clock.
      metrics:
        - name: cpu_avg
          query: last_over_time(avg(rate(cpu_seconds_total[1m]))[1m:1m] offset 1m)
          value: 0.7
    figures: [metrics.cpu_avg@130, metrics.cpu_avg@170, first_change_s, last_size]

  cpu-pods:
    <<: &pods
      batch: kubernetes
      duration: 110s
      workers: 1
      call_duration: 0.08s
      load: 10
      round_robin: 1
      cancels: 0
      arrivals: 0
      cpu: 1
      pod_metrics_interval: 15s
      startup: 10s
      drain_time: 5s
      target:
        metrics: [{resource: cpu, utilization: 70}]
        labels: {scaling: fixed}
        settings: {window: 10s}
    events: [{from: 50s, load: 2}]
    figures:
      - metrics.cpu_avg@50
      - metrics.cpu_avg@70
      - metrics.cpu_avg@80
      - metrics.cpu_avg@90
      - metrics.cpu_avg@100
      - metric_status.cpu_avg.age_s@90
  rolling-update:
    <<: *pods
    instances: 4
    load: 20
    events: [{from: 30s, surge: 0.25}]
    figures: [failed, replica_s, existing_replicas@50, metrics.cpu_avg@60, metrics.cpu_avg@80]
