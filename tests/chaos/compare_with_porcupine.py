"""Compares linearizability.py with Porcupine, on random histories and on the files given
as arguments (see chaos.py --keep).

Needs Go and, once, its module proxy. Exits with status 1 if the two checkers disagree.
"""
import os
import random
import subprocess
import sys
import tempfile

import linearizability
from test_linearizability import random_ops

PORCUPINE = os.path.join(os.path.dirname(os.path.abspath(__file__)), "porcupine")
HISTORIES = 2000


def ours(path):
    keys = linearizability.by_key(linearizability.load(path)).values()
    return "good" if all(linearizability.check_key(ops) is None for ops in keys) else "bad"


def main():
    rng, paths = random.Random(1), sys.argv[1:]
    with tempfile.TemporaryDirectory() as folder:
        for number in range(HISTORIES):
            paths.append(os.path.join(folder, str(number)))
            linearizability.save(random_ops(rng), paths[-1])
        program = os.path.join(folder, "porcupine")
        subprocess.run(["go", "build", "-o", program, "."], cwd=PORCUPINE, check=True)
        completed = subprocess.run([program, *paths], check=True, text=True, stdout=subprocess.PIPE)
        theirs = [line.split()[0] for line in completed.stdout.splitlines()]
        mismatches = [(path, other) for path, other in zip(paths, theirs) if ours(path) != other]
        for path, other in mismatches:
            print(f"Porcupine reports {other}, linearizability.py does not:")
            print(*linearizability.load(path), sep="\n")
        print(
            f"{len(paths)} histories, {theirs.count('good')} of them good, "
            f"{len(mismatches)} disagreements"
        )
    return 1 if mismatches else 0


if __name__ == "__main__":
    sys.exit(main())
