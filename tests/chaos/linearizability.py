"""Linearizability checker for histories of reads, writes and compare-and-swap operations.

Each key is an independent register and is checked separately. The search is Lowe's
just-in-time variant of the Wing and Gong algorithm. It walks through the call and return
events and keeps every possible configuration: a register state and the pending operations
that have already taken effect. An operation takes effect at its return at the latest. If no
configuration remains, the history is not linearizable.

A write with an unknown outcome never returns: it may take effect at any time or not at all.
A configuration that has used a subset of another's indeterminate writes dominates it, so
only the former is kept. This keeps the search small with many such writes.
"""
import json
from typing import NamedTuple, Optional

READ, WRITE, SWAP = "read", "write", "swap"
DONE, CONFLICT, UNKNOWN = "done", "conflict", "unknown"
STATES_MAX = 100000  # The limit on configurations per key, which bounds the search.
CONTEXT_OPS = 12  # The number of operations printed with a violation.


class Op(NamedTuple):
    """One operation, with call and return times from a monotonic clock. An operation that
    certainly had no effect is not recorded.
    """

    key: str
    kind: str  # READ, WRITE or SWAP, which writes only if the state is `expected`.
    begin: int
    end: Optional[int]  # None if the outcome is unknown.
    value: Optional[int]  # The value read or written; None if the key is absent.
    expected: Optional[int] = None
    outcome: str = DONE
    client: int = 0
    revision: int = 0  # The revision that a write created.


def step(op, state):
    """Returns whether `op` can take effect in `state`, and the resulting state."""
    if op.kind == READ:
        return state == op.value, state
    if op.kind == WRITE:
        return True, op.value
    if op.outcome == CONFLICT:
        return state != op.expected, state
    return state == op.expected, op.value


class ConfigSet:
    """A set of configurations, stored as {(state, applied operations that will return): [sets
    of applied indeterminate operations]}.
    """

    def __init__(self):
        self.by_state, self.count = {}, 0

    def add(self, state, completed, indeterminate):
        """Adds a configuration. Returns False if a known one dominates it."""
        known = self.by_state.setdefault((state, completed), [])
        if any(other <= indeterminate for other in known):
            return False
        kept = [other for other in known if not indeterminate <= other]
        self.count += 1 + len(kept) - len(known)
        assert self.count <= STATES_MAX, "too many concurrent operations"
        known[:] = [*kept, indeterminate]
        return True

    def __iter__(self):
        for (state, completed), sets in self.by_state.items():
            for indeterminate in list(sets):
                yield state, completed, indeterminate


def extend(ops, configs, pending, last):
    """Returns all configurations in which `last`, which returns now, has taken effect after
    any sequence of the other pending operations.
    """
    seen, result = ConfigSet(), ConfigSet()
    work = [config for config in configs if seen.add(*config)]
    while work:
        state, completed, indeterminate = work.pop()
        if last in completed:
            result.add(state, completed - {last}, indeterminate)
            continue
        for i in pending:
            if i in completed or i in indeterminate:
                continue
            is_valid, after = step(ops[i], state)
            if not is_valid:
                continue
            config = (
                (after, completed, indeterminate | {i})
                if ops[i].end is None
                else (after, completed | {i}, indeterminate)
            )
            if seen.add(*config):
                work.append(config)
    return result


def check_key(ops, initial=None):
    """Returns the first operation that cannot be linearized, or None."""
    # A read without a result constrains nothing.
    ops = [op for op in ops if op.end is not None or op.kind != READ]
    # At equal times, calls sort before returns: the operations may have overlapped.
    events = sorted(
        [(op.begin, 0, i) for i, op in enumerate(ops)]
        + [(op.end, 1, i) for i, op in enumerate(ops) if op.end is not None]
    )
    configs, pending = ConfigSet(), []
    configs.add(initial, frozenset(), frozenset())
    for _, returns, i in events:
        if not returns:
            pending.append(i)
            continue
        configs = extend(ops, configs, pending, i)
        pending.remove(i)
        if not configs.count:
            return ops[i]
    return None


def by_key(history):
    keys = {}
    for op in history:
        keys.setdefault(op.key, []).append(op)
    return keys


def check(history):
    """Returns a description of the violation, or "" if the history is linearizable."""
    for key, ops in sorted(by_key(history).items()):
        violation = check_key(ops)
        if violation is not None:
            context = sorted(
                (op for op in ops if op.begin <= violation.end), key=lambda op: op.end or op.begin
            )[-CONTEXT_OPS:]
            return f"{key}: cannot linearize {violation}, after\n" + "\n".join(
                f"\t{op}" for op in context
            )
    return check_revisions(history)


def check_revisions(history):
    """Checks revision order across all keys, and returns a description of a violation or "".

    A write that starts after another was acknowledged must not get an earlier revision.
    Concurrent writes may share a revision, unless they have the same key.
    """
    writes = [op for op in history if op.revision and op.end is not None]
    by_revision = {}
    for op in writes:
        other = by_revision.setdefault((op.key, op.revision), op)
        if other is not op:
            return f"{other} and {op} have the same revision"
    newest, by_end = None, sorted(writes, key=lambda op: op.end)
    index = 0
    for op in sorted(writes, key=lambda op: op.begin):
        while index < len(by_end) and by_end[index].end < op.begin:
            if newest is None or by_end[index].revision > newest.revision:
                newest = by_end[index]
            index += 1
        if newest is not None and newest.revision > op.revision:
            return f"{op} has an earlier revision than {newest}"
    return ""


def save(history, path):
    """Writes the history as JSON Lines, one operation per line."""
    with open(path, "w", encoding="utf-8") as file:
        for op in history:
            file.write(json.dumps(op._asdict()) + "\n")


def load(path):
    with open(path, encoding="utf-8") as file:
        return [Op(**json.loads(line)) for line in file]
