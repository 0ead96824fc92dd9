# Failure scenarios for comparing circuit breakers; src/decision/sim/scenario.def lists
# the keys. Seven instances can serve 350 calls per second. The clients of ten agents
# make 300 per second, with a timeout of one second. Results cover the ten minutes from
# the start of the fault.
all:
  circuit: {}
  duration: 12m
  from: 60s
  to: 11m
  agents: 10
  load: 300
  instances: 7
  capacity: 50
  max_queue_time: 3s
  timeout: 1s
  slow_call_duration: 500ms

scenarios:
  fails-15:
    about: 15% of calls fail, regardless of load
    events: [{from: 60s, fails: 0.15}]
  fails-60:
    about: 60% of calls fail, regardless of load
    events: [{from: 60s, fails: 0.6}]
  overload:
    about: the load is three times the capacity
    max_goodput: 350
    events: [{from: 60s, load: 3.5}]
  overload-retries:
    about: threefold overload, with three attempts per call
    max_goodput: 350
    tries: 3
    events: [{from: 60s, load: 3.5}]
  retry-storm:
    about: capacity drops for 20 s, and a retry storm sustains the overload
    tries: 3
    events: [{from: 60s, to: 80s, capacity: 0.3}]
  refuses:
    about: the service refuses all calls for two minutes
    to: 3m
    events: [{from: 60s, to: 3m, refuses: true}]
  hangs:
    about: all calls hang for two minutes
    to: 3m
    events: [{from: 60s, to: 3m, hangs: true}]
  one-of-seven:
    about: one instance fails all calls, with a circuit per instance
    load: 240
    circuit: {each: instance}
    events: [{from: 60s, fails: 1, instance: 3}]
  slow:
    about: all responses are slow, but none fails
    events: [{from: 60s, added_latency: 600ms}]
