"""Tests that the linearizability checker accepts valid histories and rejects invalid ones."""
import itertools
import random

import linearizability
from linearizability import CONFLICT, READ, SWAP, WRITE, Op


def op(kind, begin, end, value, expected=None, **kwargs):
    return Op("k", kind, begin, end, value, expected, **kwargs)


def is_linearizable(*ops):
    return linearizability.check(ops) == ""


def test_read_must_return_last_write():
    first, second = op(WRITE, 1, 2, 1), op(WRITE, 3, 4, 2)
    assert is_linearizable(op(READ, 0, 0, None), first, second, op(READ, 5, 6, 2))
    assert not is_linearizable(first, second, op(READ, 5, 6, 1)), "stale read"
    assert not is_linearizable(first, op(READ, 3, 4, None)), "lost write"
    assert not is_linearizable(first, op(READ, 3, 4, 7)), "value that was never written"


def test_pending_write_takes_effect_atomically():
    write = op(WRITE, 1, 9, 1)
    assert is_linearizable(write, op(READ, 2, 3, None), op(READ, 4, 5, 1))
    assert not is_linearizable(write, op(READ, 2, 3, 1), op(READ, 4, 5, None))


def test_indeterminate_write_applies_late_but_at_most_once():
    base, lost = op(WRITE, 1, 2, 1), op(WRITE, 3, None, 2)
    assert is_linearizable(base, lost, op(READ, 4, 5, 1))
    assert is_linearizable(base, lost, op(READ, 4, 5, 1), op(READ, 6, 7, 2))
    assert not is_linearizable(base, lost, op(READ, 4, 5, 2), op(READ, 6, 7, 1))
    again = op(WRITE, 6, 7, 3)
    assert not is_linearizable(
        base, lost, op(READ, 4, 5, 2), again, op(READ, 8, 9, 2)
    ), "write applied twice"
    assert not is_linearizable(base, op(READ, 1, 2, 2), lost), "write visible before its call"


def test_concurrent_swaps_have_one_winner():
    base = op(WRITE, 1, 2, 1)
    one, two = op(SWAP, 3, 6, 2, 1), op(SWAP, 4, 7, 3, 1)
    assert not is_linearizable(base, one, two)
    refused = two._replace(outcome=CONFLICT)
    assert is_linearizable(base, one, refused)
    assert not is_linearizable(base, refused), "conflict without a competing write"
    assert not is_linearizable(base, one, refused, op(READ, 8, 9, 3))


def test_revisions_are_ordered_across_keys():
    def two(first, second, begin, key="b"):
        return is_linearizable(
            Op("a", WRITE, 1, 2, 1, revision=first), Op(key, WRITE, begin, 9, 2, revision=second)
        )

    assert two(5, 6, 3) and two(6, 5, 2) and two(5, 5, 2)
    assert not two(6, 5, 3) and not two(5, 5, 2, key="a")


def test_many_indeterminate_writes_are_checked_quickly():
    ops = []
    for n in range(0, 150, 3):
        ops += [
            op(WRITE, n, None, n),
            op(WRITE, n + 1, n + 2, n + 1),
            op(READ, n + 1, n + 2, n + 1),
        ]
    assert is_linearizable(*ops, op(READ, 200, 201, 3))
    assert not is_linearizable(*ops, op(READ, 200, 201, 4))


# -- Comparison with brute force ----------------------------------------------


def brute_force_check(ops):
    """Returns True if some order of all completed operations and any indeterminate ones
    respects real time and the register's semantics.
    """
    completed = [o for o in ops if o.end is not None]
    indeterminate = [o for o in ops if o.end is None]
    for n in range(len(indeterminate) + 1):
        for some in itertools.combinations(indeterminate, n):
            if any(map(is_valid_order, itertools.permutations([*completed, *some]))):
                return True
    return False


def is_valid_order(order):
    state, latest_begin = None, -1
    for o in order:
        is_valid, state = linearizability.step(o, state)
        if not is_valid or (o.end is not None and o.end < latest_begin):
            return False
        latest_begin = max(latest_begin, o.begin)
    return True


def random_ops(rng):
    """Yields four random operations, which may or may not be linearizable."""
    for value in range(1, 5):
        kind = rng.choice((READ, WRITE, SWAP))
        begin = rng.randrange(8)
        end = begin + rng.randrange(5)
        indeterminate = kind != READ and rng.random() < 0.3
        seen = rng.choice((None, 1, 2, 3, 4))
        yield op(
            kind,
            begin,
            None if indeterminate else end,
            seen if kind == READ else value,
            seen if kind == SWAP else None,
            outcome=CONFLICT
            if kind == SWAP and not indeterminate and rng.random() < 0.3
            else linearizability.DONE,
        )


def test_checker_agrees_with_brute_force():
    rng, good = random.Random(1), 0
    for _ in range(1000):
        ops = list(random_ops(rng))
        expected = brute_force_check(ops)
        assert (linearizability.check_key(ops) is None) == expected, ops
        good += expected
    assert 100 < good < 900, good
