"""The harness that all Python tests and benchmarks share. tests/README.md lists its modules.

    from harness.fleet import wait_until

tests/lib/py and tests/lib/bin/python3 make this package importable.
"""
import os

# The top of the source tree.
SOURCE = os.path.abspath(os.path.join(os.path.dirname(__file__), "..", "..", ".."))
