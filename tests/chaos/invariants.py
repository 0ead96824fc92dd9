"""The invariants between the cluster and its agents, as functions of recorded observations.

1. At most one agent scales a target at any time, and only to a count that the cluster committed.
2. An agent that cannot confirm its authority changes no size.
3. Once faults stop, what every agent enforces equals the committed state within 30 s.
4. If a majority of members can reach each other and hears most agents, decisions resume
   within 30 s.
5. Whenever 1 to 4 are violated or capacity is unmanaged, `regent status` is not healthy, and
   its remedy works.
6. At a constant load, no fault of the control plane changes the size of a settled target that
   has no `fallback_replicas`.

A check reports only what the observations prove. Nothing here does I/O; see monitor.py.
"""
import itertools
from typing import NamedTuple

from harness.fleet import SLOW
from workloads import BOUNDS, STEADY

CONVERGENCE_S = 30 * SLOW  # The limit of invariants 3 and 4.
# An agent starts no hook 5 s after its last confirmation. The rest is for the hook to start.
AUTHORITY_S = 5 + 4 * SLOW
CHECK_LATENCY_S = 2 * SLOW  # Twice the time after which a client library gives up on a check.
READ_GAP_S = 5  # A lease lasts longer, so reads that are this close see every holder.


class World(NamedTuple):
    """What the test has done to the processes, links and disks at one moment."""

    quiet: bool  # No fault and no operator's procedure is in progress.
    members: frozenset  # The IDs of all members.
    live: frozenset  # The members and agents that run and are not frozen.
    impaired: frozenset = frozenset()  # The members and agents with a disk fault.
    revoked: frozenset = frozenset()  # The agents that the operator has deleted.
    cut: frozenset = frozenset()  # (client, member) for each link that loses either direction.
    delayed: frozenset = frozenset()  # Likewise, for each link that is slow or narrow.
    throttled: frozenset = frozenset()  # The live members and agents that lack CPU time.

    def has_quorum(self, members):
        return 2 * len(members) > len(self.members)

    def is_isolated(self, agent):
        """Returns True if no controller can possibly confirm the agent's authority."""
        members = self.members & self.live
        return (
            agent in self.revoked
            or not self.has_quorum(members)
            or all((agent, member) in self.cut for member in members)
        )

    def can_decide(self, agents):
        """Returns True if a majority of members reach each other, and each hears most agents."""
        sound = self.live - self.impaired - self.throttled - self.revoked
        bad = self.cut | self.delayed
        hearing = [
            member
            for member in self.members & sound
            if 2 * sum(agent in sound and (agent, member) not in bad for agent in agents)
            > len(agents)
        ]
        return any(
            bad.isdisjoint(itertools.permutations(group, 2))
            for group in itertools.combinations(hearing, len(self.members) // 2 + 1)
        )


class Sample(NamedTuple):
    begin: float
    end: float
    world: World


class Read(NamedTuple):
    """One linearizable read of the committed state."""

    begin: float
    end: float
    desired: dict  # The count of each target.
    actuators: dict  # For each target, the agents that its spec or its lease names.
    decided: dict  # For each target, the counts of the decisions since the previous read.
    circuits: dict  # The row of each circuit.
    complete: bool = True  # False if a restore or a recovery may have erased decisions.
    stopped: bool = False  # An emergency stop covers the targets.


def covering(observations, begin, end):
    """Returns the observations from the last one before `begin` to the first one after `end`.
    Returns None while there is none after `end`.
    """
    if not observations or observations[-1].begin <= end:
        return None
    last = len(observations) - 1
    while last > 0 and observations[last - 1].begin > end:
        last -= 1
    first = last
    while first > 0 and observations[first].end >= begin:
        first -= 1
    return observations[first : last + 1]


def describe(run):
    return f"{run.agent} scaled {run.target} from {run.previous} to {run.desired}"


def check_order(runs):
    """Yields the violations of invariant 1 in the hook runs of one target."""
    for earlier, run in zip(runs, runs[1:]):
        if run.agent != earlier.agent and earlier.end is not None and run.begin < earlier.end:
            yield f"invariant 1: {describe(run)} while the hook of {earlier.agent} ran"
        if run.token < earlier.token:
            yield f"invariant 1: {describe(run)} with the fencing token {run.token}, " f"after {earlier.agent} had used {earlier.token}"


def check_committed(run, reads):
    """Yields the violations of invariant 1 by one hook run. A read must have begun after it."""
    low, high = BOUNDS[run.target]
    recent = covering(reads, run.begin - CONVERGENCE_S, run.begin)
    counts = {
        count
        for read in recent
        for count in (read.desired[run.target], *read.decided.get(run.target, ()))
    }
    # The bounds do not come from a member, so they also expose one that is damaged.
    if not low <= run.desired <= high:
        yield f"invariant 1: {describe(run)}, but the committed bounds are {low} and {high}"
    elif run.desired not in counts and all(read.complete for read in recent):
        yield f"invariant 1: {describe(run)}, but the cluster committed only {sorted(counts)}"

    recent = covering(reads, run.begin - AUTHORITY_S, run.begin)
    actuators = {agent for read in recent for agent in read.actuators[run.target]}
    if run.agent not in actuators and all(
        b.end - a.begin < READ_GAP_S for a, b in zip(recent, recent[1:])
    ):
        yield f"invariant 1: {describe(run)}, but the actuator is {sorted(actuators)}"


def check_authority(run, samples):
    """Yields the violation of invariant 2 by one hook run. A sample must have begun after it."""
    recent = covering(samples, run.begin - AUTHORITY_S, run.begin)
    if run.desired != run.previous and all(
        sample.world.is_isolated(run.agent) for sample in recent
    ):
        yield f"invariant 2: {describe(run)}, although no controller could confirm its " f"authority for over {AUTHORITY_S:.0f} s"


def check_steady(size, read):
    """Yields the violation of invariant 6 by one read, for a target that had settled at `size`."""
    if others := {read.desired[STEADY], *read.decided.get(STEADY, ())} - {size}:
        yield f"invariant 6: at a constant load, {STEADY} went from {size} to {sorted(others)}"


def circuit_differs(row, answer):
    """Returns True if an agent's answer to a check contradicts the circuit's committed row."""
    if row["mode"] in ("forced_open", "forced_closed", "stopped"):
        return answer.get("allow") != (row["mode"] != "forced_open")
    return not answer or (answer.get("state") == "closed") != (row["state"] == "closed")


def differences(read, sizes, answers):
    """Returns {subject: text} for all that is enforced otherwise than it is committed.
    `answers` maps each agent to its last answer for each circuit.
    """
    found = {
        name: f"{name} has {size} replicas, but {read.desired[name]} are committed"
        for name, size in sizes.items()
        if size != read.desired[name]
    }
    for agent, (name, row) in itertools.product(answers, read.circuits.items()):
        answer = answers[agent].get(name, {})
        if circuit_differs(row, answer):
            found[agent, name] = (
                f"{agent} answers allow={answer.get('allow')} state={answer.get('state')} for "
                f"{name}, but mode={row['mode']} state={row['state']} is committed"
            )
    return found


def unmanaged(read, world):
    """Returns {subject: text} for each workload that none of its actuators can scale."""
    return {
        ("unmanaged", name): f"no agent can scale {name}"
        for name in BOUNDS
        if all(
            agent not in world.live or world.is_isolated(agent) for agent in read.actuators[name]
        )
    }
