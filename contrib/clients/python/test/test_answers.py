"""An error that carries an answer of the service trips no breaker."""
import urllib.error

import aiohttp
import httpx
import pytest
import regent
import requests
import urllib3


def httpx_error(status):
    return httpx.HTTPStatusError("", request=None, response=httpx.Response(status))


def requests_error(status):
    response = requests.Response()
    response.status_code = status
    return requests.HTTPError(response=response)


def retry_error(status):
    with pytest.raises(urllib3.exceptions.MaxRetryError) as raised:
        urllib3.Retry(0).increment("GET", "/", urllib3.HTTPResponse(status=status))
    return requests.exceptions.RetryError(raised.value)


def caused(error, cause):
    error.__cause__ = cause
    return error


ERRORS = {
    "httpx": httpx_error,
    "requests": requests_error,
    "retries": retry_error,
    "aiohttp": lambda status: aiohttp.ClientResponseError(None, (), status=status),
    "urllib": lambda status: urllib.error.HTTPError("", status, "", {}, None),
    "wrapped": lambda status: caused(RuntimeError(), httpx_error(status)),
}


def raise_each(errors):
    """Returns the state and the failures of a new circuit after calls with these errors."""
    circuit = regent.circuit("a", client=regent.Client.local())

    @circuit
    def fail(error):
        raise error

    for error in errors:
        with pytest.raises(type(error)):
            fail(error)
    return circuit.state, circuit.metrics().failures


@pytest.mark.parametrize("library", ERRORS)
@pytest.mark.parametrize(
    "status, state, failures",
    [
        (200, "open", 5),
        (302, "closed", 5),
        (404, "closed", 0),
        (429, "closed", 5),
        (500, "closed", 5),
        (502, "open", 5),
        (504, "open", 5),
    ],
)
def test_only_errors_without_an_answer_trip(library, status, state, failures):
    assert raise_each([ERRORS[library](status)] * 5) == (state, failures)


def test_answer_ends_a_run():
    assert raise_each([OSError()] * 4 + [httpx_error(500), OSError()]) == ("closed", 6)


def test_status_that_stands_for_a_failed_connection_trips():
    assert raise_each([caused(httpx_error(500), ConnectionError())] * 5) == ("open", 5)


class OwnError(Exception):
    """The error with which an application answers its own caller, as in Starlette."""

    def __init__(self, status_code):
        self.status_code = status_code


def while_handling(error, context):
    error.__context__ = context
    return error


@pytest.mark.parametrize("link", [caused, while_handling])
@pytest.mark.parametrize(
    "status, inner, state",
    [
        (500, requests.ConnectionError(), "open"),
        (424, httpx.ConnectError(""), "open"),
        (500, httpx.RemoteProtocolError(""), "open"),
        (500, aiohttp.ServerDisconnectedError(), "open"),
        (500, requests_error(503), "open"),
        (502, requests_error(500), "closed"),
        (None, requests_error(500), "closed"),
        (500, requests.JSONDecodeError("", "", 0), "closed"),
    ],
)
def test_innermost_status_or_transport_error_decides(link, status, inner, state):
    assert raise_each([link(OwnError(status), inner)] * 5) == (state, 5)


@pytest.mark.parametrize("library", ERRORS)
def test_fallback_is_judged_by_its_own_error(library):
    make = ERRORS[library]
    assert raise_each([while_handling(make(500), ConnectionError())] * 5) == ("closed", 5)
    assert raise_each([while_handling(ConnectionError(), make(404))] * 5) == ("open", 5)


def test_error_from_before_the_call_is_no_cause():
    try:
        raise httpx_error(404)
    except httpx.HTTPStatusError:
        assert raise_each([RuntimeError()] * 5) == ("open", 5)
