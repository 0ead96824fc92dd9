"""The fixtures that the tests of OPA's clients share, and those of the browser tests."""
import browser
import opa_servers
import pytest


@pytest.fixture(scope="module", params=["regent", "opa", "controller", "agent"])
def server(request, tmp_path_factory):
    """Starts each kind of server that offers OPA's REST API."""
    yield from opa_servers.serve(request.param, str(tmp_path_factory.mktemp("server")))


@pytest.fixture(scope="module")
def shared_chromium():
    instance = browser.Browser()
    yield instance
    instance.close()


@pytest.fixture
def chromium(shared_chromium):
    """Discards the previous test's page, which reports errors once its server has stopped."""
    shared_chromium.open("about:blank")
    shared_chromium.errors()
    return shared_chromium
