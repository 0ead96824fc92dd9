# Edge cases for circuit breakers, in addition to circuits.yaml: healthy services, low
# volume, few or many agents, and combined faults. They have no thresholds; review their
# results after changing the breaker.
all:
  length_s: 720
  from_s: 60
  to_s: 660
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
    events: [{from_s: 60, fails: 0.08}]
  few-calls:
    about: 15% of 30 calls per second fail
    load: 30
    capacity: 5
    events: [{from_s: 60, fails: 0.15}]
  third-of-few:
    about: a third of 20 calls per second fail
    load: 20
    events: [{from_s: 60, fails: 0.33}]
  surge-during-outage:
    about: a low load grows tenfold during a two-minute outage
    load: 2
    to_s: 180
    events: [{from_s: 60, to_s: 180, refuses: true}, {from_s: 100, load: 10}]
  half-down:
    about: 60% of calls fail for two minutes, regardless of load
    to_s: 180
    events: [{from_s: 60, to_s: 180, fails: 0.6}]
  waves:
    about: 40% of calls fail during every other half minute
    events: [{from_s: 60, fails: 0.4, every_s: 60}]
  one-caller:
    about: all calls through one agent fail
    events: [{from_s: 60, fails: 1, agent: 3}]
  one-agent:
    about: overload with one agent
    agents: 1
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  many-agents:
    about: overload with 200 agents
    agents: 200
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  nameless:
    about: overload with anonymous clients
    nameless: true
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  flood:
    about: the load grows tenfold
    possible: 350
    events: [{from_s: 60, load: 10}]
  long-timeout:
    about: overload with a client timeout of ten seconds
    timeout_s: 10
    queue_s: 12
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  insists:
    about: overload with clients that also retry rejected calls
    tries: 3
    insists: true
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  fails-and-overload:
    about: overload, and 15% of the served calls fail
    possible: 297
    events: [{from_s: 0, fails: 0.15}, {from_s: 60, load: 3.5}]
  brownout:
    about: capacity is halved for five minutes
    events: [{from_s: 60, to_s: 360, capacity: 0.5}]
  cold-start:
    about: a two-minute outage, followed by a minute of warmup
    to_s: 360
    events: [{from_s: 60, to_s: 180, refuses: true, warm_s: 60}]
  blip:
    about: a one-second outage
    to_s: 120
    events: [{from_s: 60, to_s: 61, refuses: true}]
