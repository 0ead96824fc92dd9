# Ten failure and load scenarios for `regent simulate`; `regent help scenarios` lists
# the keys. Six instances can serve 150 calls/s, and ten hosts send 100 calls/s. Events
# start after five minutes.
all:
  length_s: 1800
  from_s: 300
  to_s: 1800
  agents: 10
  load: 100
  instances: 6
  capacity: 25
  start_s: 30
  target: {min: 2, max: 40}

scenarios:
  calm:
    about: steady load; no action is needed
  flash-crowd:
    about: load rises fivefold within a minute and stays for 15 minutes
    events: [{from_s: 300, to_s: 1200, load: 5, over_s: 60}]
  daily-curve:
    about: a daily cycle compressed into an hour, with a fourfold peak
    length_s: 3600
    to_s: 3600
    events:
      - {from_s: 600, load: 4, over_s: 1200}
      - {from_s: 2100, load: 0.25, over_s: 1200}
  slow-dependency:
    about: a dependency adds 0.7 s of latency for ten minutes
    events: [{from_s: 300, to_s: 900, slower_s: 0.7, capacity: 0.6}]
  bad-zone:
    about: one of three zones, modeled as instances, fails for ten minutes
    instances: 3
    capacity: 75
    target: {min: 3, max: 3}
    circuit: {each: instance}
    events: [{from_s: 300, to_s: 900, fails: 1, instance: 2}]
  bad-deploy:
    about: a new version fails 40% of calls until a rollback five minutes later
    events:
      - {from_s: 300, to_s: 360, surge: 0.25}
      - {from_s: 330, to_s: 630, fails: 0.4}
      - {from_s: 600, to_s: 660, surge: 0.25}
  retry-storm:
    about: capacity drops to 30% for 20 s, and retries keep the service overloaded
    tries: 3
    load: 130
    events: [{from_s: 300, to_s: 320, capacity: 0.3}]
  outage:
    about: the service is down for two minutes, then warms up for one
    events: [{from_s: 300, to_s: 420, refuses: true, warm_s: 60}]
  hangs:
    about: the service does not respond for two minutes
    events: [{from_s: 300, to_s: 420, hangs: true}]
  controllers-lost:
    about: load triples while the controllers have no leader for five minutes
    events:
      - {from_s: 300, to_s: 1200, load: 3, over_s: 60}
      - {from_s: 290, to_s: 600, leaderless: true}
