# Scenarios for comparing autoscalers; src/decision/sim/scenario.def lists the keys. An
# instance can serve 50 calls per second, and both autoscalers aim at 35.
all:
  circuit: {}
  duration: 30m
  from: 0s
  to: 30m
  instances: 4
  capacity: 50
  startup: 60s
  load: 140
  target: {min: 1, max: 1000, metrics: [{name: request_rate, per_replica: 35}]}

scenarios:
  flash-crowd:
    about: the load grows tenfold within 30 s and stays for 15 minutes
    events: [{from: 5m, to: 20m, load: 10, ramp: 30s}]
  load-step:
    about: the load grows fivefold at once and stays for 15 minutes
    events: [{from: 5m, to: 20m, load: 5}]
  rolling-update:
    about: three rolling updates, each with a surge of 25%
    instances: 8
    load: 260
    events:
      - {from: 5m, to: 10m, surge: 0.25}
      - {from: 15m, to: 20m, surge: 0.25}
      - {from: 25m, to: 1600s, surge: 0.25}
