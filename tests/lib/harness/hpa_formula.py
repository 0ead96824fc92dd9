"""The formula of the Kubernetes HPA with its default behavior, where no real controller runs."""

import math

PERIOD_S, TOLERANCE, STABILIZATION_S = 15, 0.1, 300


def propose(size, needed):
    """Returns the size for a metric that needs this fractional number of replicas."""
    return size if abs(needed / size - 1) <= TOLERANCE else math.ceil(needed)


def propose_from_pods(size, values, goal):
    """Follows calcPlainMetricReplicas() of the HPA, with its rule for pods without a value."""
    if not values:
        return size
    is_up = sum(values) > len(values) * goal
    values = values + [0 if is_up else goal] * (size - len(values))
    ratio = sum(values) / len(values) / goal
    if abs(ratio - 1) <= TOLERANCE or is_up != (ratio > 1):
        return size
    return math.ceil(ratio * len(values))


class Behavior:
    """Applies the stabilization window, the limit on a scale-out and the bounds to proposals."""

    def __init__(self, minimum=1, maximum=math.inf):
        self.minimum, self.maximum, self.proposals = minimum, maximum, []

    def decide(self, now_s, size, proposal):
        self.proposals = [each for each in self.proposals if each[0] > now_s - STABILIZATION_S]
        self.proposals.append((now_s, proposal))
        kept = min(size, max(count for _, count in self.proposals))
        return min(max(proposal, kept, self.minimum), max(2 * size, size + 4), self.maximum)
