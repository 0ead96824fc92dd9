"""Fleets for tests: one --dev, one of three, or one that a test may break."""
import contextlib
import os
import sys

import pytest

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))

import fleet as fleet_module  # noqa: E402

_fleets = []


def pytest_make_parametrize_id(val):
    """Shortens long parameters in test ids.

    pytest exports the id as PYTEST_CURRENT_TEST, and exec fails with E2BIG if an
    environment variable exceeds 128 KiB.
    """
    if isinstance(val, (str, bytes)) and len(val) > 100:
        return f"{ascii(val[:40])}...{len(val)}"
    return None


@pytest.hookimpl(hookwrapper=True)
def pytest_runtest_makereport(item, call):
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for fleet in _fleets:
            report.sections.append(("logs", fleet.logs()))


@contextlib.contextmanager
def running(count, *options, **others):
    fleet = fleet_module.Fleet(count, *options, **others)
    _fleets.append(fleet)
    try:
        try:
            fleet.start()
        except BaseException:
            print(fleet.logs())  # it is gone when the report is made
            raise
        yield fleet
    finally:
        _fleets.remove(fleet)
        fleet.end()


@pytest.fixture(scope="module")
def dev():
    """One controller, shared by the tests of a file: it must stay alive."""
    with running(0) as fleet:
        yield fleet


@pytest.fixture(scope="module")
def three():
    """Three controllers, shared by the tests of a file: they stay alive."""
    with running(3) as fleet:
        yield fleet


@pytest.fixture
def make_fleet():
    """Fleets of a test's own: make_fleet(count, option...)."""
    with contextlib.ExitStack() as stack:
        yield lambda count, *options, **others: \
            stack.enter_context(running(count, *options, **others))
