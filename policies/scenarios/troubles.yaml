# Ten failure and load scenarios for `regent policy simulate`; `regent help scenarios` lists
# the keys. Six instances can serve 150 calls/s, and ten hosts send 100 calls/s. Events
# start after five minutes.
all:
  duration: 30m
  from: 5m
  to: 30m
  agents: 10
  load: 100
  instances: 6
  capacity: 25
  startup: 30s
  target: {min: 2, max: 40}

scenarios:
  calm:
    about: steady load; no action is needed
  flash-crowd:
    about: load rises fivefold within a minute and stays for 15 minutes
    events: [{from: 5m, to: 20m, load: 5, ramp: 60s}]
  daily-curve:
    about: a daily cycle compressed into an hour, with a fourfold peak
    duration: 1h
    to: 1h
    events:
      - {from: 10m, load: 4, ramp: 20m}
      - {from: 35m, load: 0.25, ramp: 20m}
  slow-dependency:
    about: a dependency adds 0.7 s of latency for ten minutes
    events: [{from: 5m, to: 15m, added_latency: 700ms, capacity: 0.6}]
  bad-zone:
    about: one of three zones, modeled as instances, fails for ten minutes
    instances: 3
    capacity: 75
    target: {min: 3, max: 3}
    circuit: {each: instance}
    events: [{from: 5m, to: 15m, fails: 1, instance: 2}]
  bad-deploy:
    about: a new version fails 40% of calls until a rollback five minutes later
    events:
      - {from: 5m, to: 6m, surge: 0.25}
      - {from: 330s, to: 630s, fails: 0.4}
      - {from: 10m, to: 11m, surge: 0.25}
  retry-storm:
    about: capacity drops to 30% for 20 s, and retries keep the service overloaded
    tries: 3
    load: 130
    events: [{from: 5m, to: 320s, capacity: 0.3}]
  outage:
    about: the service is down for two minutes, then warms up for one
    events: [{from: 5m, to: 7m, refuses: true, warm_up: 60s}]
  hangs:
    about: the service does not respond for two minutes
    events: [{from: 5m, to: 7m, hangs: true}]
  controllers-lost:
    about: load triples while the controllers have no leader for five minutes
    events:
      - {from: 5m, to: 20m, load: 3, ramp: 60s}
      - {from: 290s, to: 10m, leaderless: true}
