"""Times an empty function behind each breaker: the median of many short, alternating rounds."""
import statistics
import sys
import timeit

import pybreaker
import regent

ROUNDS, CALLS = 2000, 200

circuit = regent.circuit("payments")
if not circuit.ready(30) or circuit.state != "closed":
    sys.exit("the agent at REGENT_AGENT_URL has no closed circuit named payments")
timers = {
    "regent": timeit.Timer(circuit(lambda: 1)),
    "pybreaker": timeit.Timer(pybreaker.CircuitBreaker()(lambda: 1)),
}
rounds = [[timer.timeit(CALLS) for timer in timers.values()] for _ in range(ROUNDS)]
for name, seconds in zip(timers, zip(*rounds)):
    print(name, round(statistics.median(seconds) / CALLS * 1e9))
