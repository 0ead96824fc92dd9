# Scenarios that test the cookbook as one bundle. Each scores only its last minutes, in which the
# service must have recovered. tests/system/cli/test_simulate.py has the expected results.
all:
  circuit: {}

scenarios:
  tripled-load:
    about: load triples within a minute, and the target has enough replicas two minutes later
    duration: 6m
    from: 4m
    to: 6m
    load: 20
    capacity: 10
    instances: 3
    startup: 20s
    events: [{from: 60s, load: 3, ramp: 60s}]
    target: {min: 2, max: 40, metrics: [{name: request_rate, per_replica: 7}]}
  short-overload:
    about: >-
      70% of the capacity is lost for 20 s, and clients that try three times keep the service
      overloaded unless the circuit limits their calls
    duration: 2m
    from: 1m
    to: 2m
    load: 52
    capacity: 20
    instances: 3
    tries: 3
    events: [{from: 10s, to: 30s, capacity: 0.3}]
    target: {min: 3, max: 3}
