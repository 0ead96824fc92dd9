# What scales a service: an instance carries 50 calls a second, and should carry
# 35 (tests/bench/loop.json says it to the policy). src/decision/sim/scenario.def has the
# keys.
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
    about: ten times as many calls within 30 s, for 15 minutes
    events: [{from_s: 300, to_s: 1200, load: 10, over_s: 30}]
  rolling-update:
    about: a quarter more instances while they are replaced, three times
    instances: 8
    load: 260
    events:
      - {from_s: 300, to_s: 600, surge: 0.25}
      - {from_s: 900, to_s: 1200, surge: 0.25}
      - {from_s: 1500, to_s: 1600, surge: 0.25}
