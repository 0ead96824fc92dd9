"""The fixture that the tests of OPA's clients share."""
import opa_servers
import pytest


@pytest.fixture(scope="module", params=["regent", "opa", "controller", "agent"])
def server(request, tmp_path_factory):
    """Starts each kind of server that offers OPA's REST API."""
    yield from opa_servers.serve(request.param, str(tmp_path_factory.mktemp("server")))
