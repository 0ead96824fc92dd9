# Troubles of a service, and which rule of admission helps. src/decision/sim/scenario.def
# has the keys. A service for 350 calls a second in seven instances, ten agents
# whose callers make 300 and wait for a second; ten minutes count, from the first
# second of trouble on.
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
    about: 15 % of the calls fail, whatever the load is
    events: [{from_s: 60, fails: 0.15}]
  fails-60:
    about: 60 % of the calls fail, whatever the load is
    events: [{from_s: 60, fails: 0.6}]
  melts:
    about: three times as many calls are made as it can do
    possible: 350
    events: [{from_s: 60, load: 3.5}]
  melts-retries:
    about: the same, with callers that try three times
    possible: 350
    tries: 3
    events: [{from_s: 60, load: 3.5}]
  stays-down:
    about: it does less for 20 s, and callers that try three times keep it down
    tries: 3
    events: [{from_s: 60, to_s: 80, capacity: 0.3}]
  refuses:
    about: it is down for two minutes, and refuses all calls
    to_s: 180
    events: [{from_s: 60, to_s: 180, refuses: true}]
  hangs:
    about: it is down for two minutes, and answers no call
    to_s: 180
    events: [{from_s: 60, to_s: 180, hangs: true}]
  one-of-seven:
    about: all calls of one instance fail, and it has a circuit of its own
    load: 240
    circuit: {each: instance}
    events: [{from_s: 60, fails: 1, instance: 3}]
  slow:
    about: all answers are late, and none fails
    events: [{from_s: 60, slower_s: 0.6}]
