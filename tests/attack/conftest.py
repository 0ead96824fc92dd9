"""Reuses the fixtures of tests/system."""
import importlib.util
import os
import sys

SYSTEM = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..",
                      "system")
sys.path.insert(0, SYSTEM)
_spec = importlib.util.spec_from_file_location(
    "system_conftest", os.path.join(SYSTEM, "conftest.py"))
_system = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(_system)
pytest_runtest_makereport = _system.pytest_runtest_makereport
dev, secure, make_fleet = _system.dev, _system.secure, _system.make_fleet
running_fleet = _system.running_fleet
