"""Fixtures for a real Kubernetes control plane, in addition to those of harness.fixtures."""
import os
import tempfile

import pytest
from harness.control_plane import PROGRAMS, ControlPlane, find_program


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
