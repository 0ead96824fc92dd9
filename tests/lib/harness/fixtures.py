"""Pytest fixtures that start controllers: one with --dev, a cluster of three, or a private
fleet that a test may break.
"""
import contextlib

import pytest
from harness import fleet as fleet_module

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
    """Attaches the logs of every running fleet to the report of a failed test."""
    outcome = yield
    report = outcome.get_result()
    if report.failed:
        for fleet in _fleets:
            report.sections.append(("logs", fleet.logs()))


@contextlib.contextmanager
def running_fleet(count, *options, **kwargs):
    """Yields a started Fleet and closes it afterwards."""
    fleet = fleet_module.Fleet(count, *options, **kwargs)
    _fleets.append(fleet)
    try:
        try:
            fleet.start()
        except BaseException:
            print(fleet.logs())  # The fleet is closed before pytest builds the report.
            raise
        yield fleet
    finally:
        _fleets.remove(fleet)
        fleet.close()


@pytest.fixture(scope="module")
def dev():
    """Starts one --dev controller for the whole module. Tests must leave it running."""
    with running_fleet(0) as fleet:
        yield fleet


@pytest.fixture(scope="module")
def secure():
    """Starts one controller with certificates for the whole module."""
    with running_fleet(
        1, *fleet_module.FAST_ELECTION, "--scaling-interval", "1s", validity="1d"
    ) as fleet:
        yield fleet


@pytest.fixture(scope="module")
def cluster():
    """Starts three controllers for the whole module. Tests must leave them running."""
    with running_fleet(3, *fleet_module.STABLE_ELECTION) as fleet:
        yield fleet


@pytest.fixture
def private_agents(fleet):
    """Ends the agents that a test has added to its module's fleet. Each would otherwise keep
    reporting and running its hooks until the last test of the module.
    """
    shared = set(fleet.agents)
    yield
    for name in set(fleet.agents) - shared:
        fleet.agents[name].kill()


@pytest.fixture
def make_fleet():
    """Returns make_fleet(count, *options), which starts a fleet for this test only."""
    with contextlib.ExitStack() as stack:
        yield lambda count, *options, **kwargs: stack.enter_context(
            running_fleet(count, *options, **kwargs)
        )
