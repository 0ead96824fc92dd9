# Scenarios for comparing autoscalers; src/decision/sim/scenario.def lists the keys. An
# instance can serve 50 calls per second, and tests/bench/closed_loop_data.json sets the
# policy's target to 35.
all:
  length_s: 1800
  from_s: 0
  to_s: 1800
  instances: 4
  capacity: 50
  start_s: 60
  load: 140

scenarios:
  flash-crowd:
    about: the load grows tenfold within 30 s and stays for 15 minutes
    events: [{from_s: 300, to_s: 1200, load: 10, over_s: 30}]
  load-step:
    about: the load grows fivefold at once and stays for 15 minutes
    events: [{from_s: 300, to_s: 1200, load: 5}]
  rolling-update:
    about: three rolling updates, each with a surge of 25%
    instances: 8
    load: 260
    events:
      - {from_s: 300, to_s: 600, surge: 0.25}
      - {from_s: 900, to_s: 1200, surge: 0.25}
      - {from_s: 1500, to_s: 1600, surge: 0.25}
