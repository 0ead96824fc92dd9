# Edge cases for circuit breakers, in addition to circuits.yaml: healthy services, low
# volume, few or many agents, and combined faults. They have no thresholds; review their
# results after changing the breaker.
all:
  circuit: {}
  duration: 12m
  from: 60s
  to: 11m
  agents: 10
  load: 300
  instances: 7
  capacity: 50

scenarios:
  busy:
    about: the service is healthy at 96% of its capacity
    load: 335
  fails-8:
    about: 8% of calls fail, regardless of load
    events: [{from: 60s, fails: 0.08}]
  few-calls:
    about: 15% of 30 calls per second fail
    load: 30
    capacity: 5
    events: [{from: 60s, fails: 0.15}]
  third-of-few:
    about: a third of 20 calls per second fail
    load: 20
    events: [{from: 60s, fails: 0.33}]
  surge-during-outage:
    about: a low load grows tenfold during a two-minute outage
    load: 2
    to: 3m
    events: [{from: 60s, to: 3m, refuses: true}, {from: 100s, load: 10}]
  half-down:
    about: 60% of calls fail for two minutes, regardless of load
    to: 3m
    events: [{from: 60s, to: 3m, fails: 0.6}]
  waves:
    about: 40% of calls fail during every other half minute
    events: [{from: 60s, fails: 0.4, period: 60s}]
  one-caller:
    about: all calls through one agent fail
    events: [{from: 60s, fails: 1, agent: 3}]
  one-agent:
    about: overload with one agent
    agents: 1
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  many-agents:
    about: overload with 200 agents
    agents: 200
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  nameless:
    about: overload with anonymous clients
    anonymous: true
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  flood:
    about: the load grows tenfold
    max_goodput: 350
    events: [{from: 60s, load: 10}]
  long-timeout:
    about: overload with a client timeout of ten seconds
    timeout: 10s
    max_queue_time: 12s
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  insists:
    about: overload with clients that also retry rejected calls
    tries: 3
    retry_rejected: true
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  fails-and-overload:
    about: overload, and 15% of the served calls fail
    max_goodput: 297
    events: [{from: 0s, fails: 0.15}, {from: 60s, load: 3.5}]
  brownout:
    about: capacity is halved for five minutes
    events: [{from: 60s, to: 6m, capacity: 0.5}]
  cold-start:
    about: a two-minute outage, followed by a minute of warmup
    to: 6m
    events: [{from: 60s, to: 3m, refuses: true, warm_up: 60s}]
  blip:
    about: a one-second outage
    to: 2m
    events: [{from: 60s, to: 61s, refuses: true}]
