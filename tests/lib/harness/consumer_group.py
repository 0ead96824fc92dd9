"""Models a Kafka consumer group, and the sizes that KEDA would give it."""
import itertools
import random

from harness import hpa_formula

PARTITIONS = 10
SCRAPE_S = 15
REBALANCE_S = 3  # No consumer works for this long after a change of size.
BURST = range(180, 300)  # The seconds in which the shape "burst" has six times its traffic.
# Batches per second, records per batch, records per second of one consumer, seconds between
# two commits, and the first size. A divisor of SCRAPE_S would show only one phase of the commits.
SHAPES = {
    "commits": (8, 1, 20, 7, 5),  # One consumer would do. The lag is what it has not committed.
    "batches": (0.15, 25, 4, 7, 5),
    "busy": (4, 1, 1, 4, 5),  # It needs more than four consumers.
    "quiet": (0.3, 6, 2, 4, 2),
    "burst": (2, 1, 1.5, 4, 2),
}


class ConsumerGroup:
    def __init__(self, shape, seed):
        self.shape, self.random = shape, random.Random(f"{shape} {seed}")
        self.rate, self.batch, self.speed, self.commit_s, self.size = SHAPES[shape]
        self.now = self.produced = self.consumed = self.committed = self.paused_until = 0
        self.next_batch = 0

    @property
    def lag(self):
        return self.produced - self.committed

    def resize(self, size):
        if size != self.size:
            self.size, self.paused_until = size, self.now + REBALANCE_S

    def step(self):
        """Advances by one second."""
        self.now += 1
        rate = self.rate * (6 if self.shape == "burst" and self.now in BURST else 1)
        while self.next_batch < self.now:
            self.produced += self.batch
            self.next_batch += self.random.expovariate(rate)
        if self.now > self.paused_until:
            if self.now % self.commit_s == 0:
                self.committed = int(self.consumed)
            self.consumed = min(self.produced, self.consumed + self.size * self.speed)


def keda_formula(size):
    """Returns a function from the next lag, at intervals of SCRAPE_S, to the size. It is the HPA
    with its defaults and a lagThreshold of 10, for a trigger that stays active."""
    behavior, times = hpa_formula.Behavior(), itertools.count(0, SCRAPE_S)
    behavior.decide(next(times), size, size)

    def decide(lag):
        nonlocal size
        proposal = hpa_formula.propose(size, min(lag / 10, PARTITIONS))
        size = behavior.decide(next(times), size, proposal)
        return size

    return decide


def keda_sizes(size, lags):
    """Returns `size`, and KEDA's size after each of the lags."""
    return [size, *map(keda_formula(size), lags)]


def run_under_keda(shape, seed, seconds):
    """Lets KEDA's formula size a group. Returns its lags and its sizes, as in keda_sizes()."""
    group, lags = ConsumerGroup(shape, seed), []
    decide, sizes = keda_formula(group.size), [group.size]
    while group.now < seconds:
        group.step()
        if group.now % SCRAPE_S == 0:
            lags.append(group.lag)
            group.resize(decide(group.lag))
            sizes.append(group.size)
    return lags, sizes


def count_changes(sizes):
    return sum(before != after for before, after in zip(sizes, sizes[1:]))
