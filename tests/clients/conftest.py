"""Reuses the fixtures of tests/system and the helpers of tests/peers."""
import importlib.util
import os
import sys

TESTS = os.path.dirname(os.path.dirname(os.path.abspath(__file__)))
sys.path.append(os.path.join(TESTS, "peers"))
_spec = importlib.util.spec_from_file_location(
    "system_conftest", os.path.join(TESTS, "system", "conftest.py"))
_system = importlib.util.module_from_spec(_spec)
_spec.loader.exec_module(_system)
pytest_runtest_makereport = _system.pytest_runtest_makereport
dev, secure = _system.dev, _system.secure
