#!/usr/bin/env python3
"""Runs the lint rules of layers.py, style.py, repository.py and manual_tables.py.

    builddir=build/gcc tests/lint/lint.py [WORD]

A rule is a generator of violations. With WORD, only rules whose name contains
it run. Rules that need a build or a git checkout are skipped without one. The
last line is `N passed, M failed, K skipped`; the exit status is 1 on failure.
"""
import sys

sys.dont_write_bytecode = True  # The source tree may be read-only.
import layers
import manual_tables
import repository
import style
from sources import Skip


def run(rules, word=""):
    """Runs the rules whose name contains `word`, and returns the exit status."""
    passed = failed = skipped = 0
    for rule in rules:
        if word not in rule.__name__:
            continue
        try:
            violations = list(rule())
        except Skip as reason:
            print(f"skipped: {rule.__name__}: {reason}")
            skipped += 1
            continue
        for violation in violations:
            print(violation)
        print("FAILED" if violations else "ok", rule.__name__)
        failed += bool(violations)
        passed += not violations
    print(f"{passed} passed, {failed} failed, {skipped} skipped")
    return 1 if failed else 0


if __name__ == "__main__":
    RULES = layers.RULES + style.RULES + repository.RULES + manual_tables.RULES
    sys.exit(run(RULES, *sys.argv[1:2]))
