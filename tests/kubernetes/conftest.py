"""Fixtures for a real Kubernetes control plane, in addition to those of tests/system."""
import os
import runpy
import tempfile

import pytest
from control_plane import HERE, PROGRAMS, ControlPlane, find_program

_system = runpy.run_path(os.path.join(HERE, "..", "system", "conftest.py"))
pytest_runtest_makereport = _system["pytest_runtest_makereport"]
dev, secure = _system["dev"], _system["secure"]
make_fleet, running_fleet = _system["make_fleet"], _system["running_fleet"]


@pytest.fixture(scope="module")
def plane(request):
    """Starts a control plane for the module, or attaches to the one in $CONTROL_PLANE.

    A module may define CONTROLLERS and MANAGER_FLAGS for the controller manager.
    """
    for name in PROGRAMS:
        if not find_program(name):
            pytest.skip(f"{name} is not installed; run contrib/peers kubernetes")
    if os.environ.get("CONTROL_PLANE"):
        yield ControlPlane(os.environ["CONTROL_PLANE"])
        return
    module = vars(request.module)
    options = {"controllers": module["CONTROLLERS"]} if "CONTROLLERS" in module else {}
    with tempfile.TemporaryDirectory(prefix="regent-kubernetes-") as folder:
        control_plane = ControlPlane(folder)
        try:
            yield control_plane.start(*module.get("MANAGER_FLAGS", ()), **options)
        finally:
            control_plane.close()


@pytest.fixture
def namespace(plane):
    """Creates a namespace for one test, and returns its name."""
    name = plane.namespace()
    yield name
    plane.request("DELETE", f"/api/v1/namespaces/{name}")
