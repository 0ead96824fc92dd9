"""Offers the fixtures of the harness to the tests in this folder and below it."""
from harness.fixtures import *  # noqa: pytest looks for them in this module
