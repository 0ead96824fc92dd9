"""The load generator. It repeats the same three minutes, and prints what happens to its calls."""
import collections
import concurrent.futures
import itertools
import time
import urllib.request

# Each phase has a duration in seconds, the calls per second, and whether payments works.
PHASES = [
    (15, 30, True),
    (20, 30, False),
    (20, 30, True),
    (35, 45, True),
    (25, 65, True),
    (65, 25, True),
]


def call(path):
    """Returns the shop's answer, or "lost" if there was none."""
    try:
        with urllib.request.urlopen(f"http://proxy:8000{path}", timeout=30) as response:
            return response.read().decode().strip()
    except OSError:
        return "lost"


def print_results(calls):
    counts = collections.Counter(each.result() for each in calls)
    orders = ", ".join(f"{counts[name]} {name}" for name in ("paid", "unpaid", "deferred"))
    print(f"  (the previous phase lost {counts['lost']} of {len(calls)} calls; orders: {orders})")


while call("/") == "lost":  # The other containers are still starting.
    time.sleep(1)

with concurrent.futures.ThreadPoolExecutor(300) as pool:
    for duration_s, rate, payments_works in itertools.cycle(PHASES):
        action = "repair" if payments_works else "break"
        urllib.request.urlopen(f"http://payments:8000/{action}", b"", timeout=10).close()
        print(f"{rate} calls/s for {duration_s} s{'' if payments_works else '; payments is down'}")
        started, calls = time.monotonic(), []
        for number in range(1, duration_s * rate + 1):
            calls.append(pool.submit(call, "/order" if number % 5 == 0 else "/"))
            time.sleep(max(0, started + number / rate - time.monotonic()))
        pool.submit(print_results, calls)
