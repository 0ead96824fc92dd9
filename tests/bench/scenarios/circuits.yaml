# Failure scenarios for comparing circuit breakers; src/decision/sim/scenario.def lists
# the keys. Seven instances can serve 350 calls per second. The clients of ten agents
# make 300 per second, with a timeout of one second. Results cover the ten minutes from
# the start of the fault.
all:
  length_s: 720
  from_s: 60
  to_s: 660
  agents: 10
  load: 300
  instances: 7
  capacity: 50
  queue_s: 3
  timeout_s: 1
  slow_s: 0.5

scenarios:
  fails-15:
    about: 15% of calls fail, regardless of load
    events: [{from_s: 60, fails: 0.15}]
  fails-60:
    about: 60% of calls fail, regardless of load
    events: [{from_s: 60, fails: 0.6}]
  overload:
    about: the load is three times the capacity
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  overload-retries:
    about: threefold overload, with three attempts per call
    possible: 350
    tries: 3
    events: [{from_s: 60, load: 3.5}]
  retry-storm:
    about: capacity drops for 20 s, and a retry storm sustains the overload
    tries: 3
    events: [{from_s: 60, to_s: 80, capacity: 0.3}]
  refuses:
    about: the service refuses all calls for two minutes
    to_s: 180
    events: [{from_s: 60, to_s: 180, refuses: true}]
  hangs:
    about: all calls hang for two minutes
    to_s: 180
    events: [{from_s: 60, to_s: 180, hangs: true}]
  one-of-seven:
    about: one instance fails all calls, with a circuit per instance
    load: 240
    circuit: {each: instance}
    events: [{from_s: 60, fails: 1, instance: 3}]
  slow:
    about: all responses are slow, but none fails
    events: [{from_s: 60, slower_s: 0.6}]
