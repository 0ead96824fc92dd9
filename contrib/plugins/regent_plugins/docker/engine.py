"""Access to the Docker Engine API, and what Compose and Swarm have in common."""
import concurrent.futures
import datetime
import functools
import threading

import docker
import requests

from ..protocol import Busy, Failure

API_TIMEOUT_S = 20  # Less than the 30 s for which an agent waits by default.
TOO_MANY_REQUESTS = 429


@functools.cache
def api_version():
    """Returns the engine's own version, because a lower one would hide fields from a copy."""
    with connect("auto") as api:
        return api.api_version


def connect(version=None):
    """Returns a new client, which connects on first use.

    Threads do not share a client: the SDK closes its least recently used connections, even if
    another thread is about to use them.
    """
    return docker.APIClient(
        version=version or api_version(), timeout=API_TIMEOUT_S, **docker.utils.kwargs_from_env()
    )


def with_client(function, *arguments):
    """Returns function(api, *arguments) for a new client."""
    with connect() as api:
        return function(api, *arguments)


def in_background(function, *arguments):
    """Calls function(api, *arguments) in a new thread with its own client. Returns a future."""
    future = concurrent.futures.Future()

    def run():
        try:
            future.set_result(with_client(function, *arguments))
        except Exception as error:
            future.set_exception(error)

    threading.Thread(target=run, daemon=True).start()
    return future


def explain(error):
    """Returns a Busy or Failure for an exception of the Docker SDK, and others unchanged."""
    if isinstance(error, docker.errors.APIError):
        text = f"Docker answered: {error.explanation or error}"
        is_transient = error.status_code == TOO_MANY_REQUESTS or "out of sequence" in text
        return Busy(text) if is_transient else Failure(text)
    if isinstance(error, (docker.errors.DockerException, requests.RequestException)):
        return Failure(f"cannot reach Docker: check DOCKER_HOST and the socket's group: {error}")
    return error


def send(api, method, path, **arguments):
    """Sends a request for which the SDK has no suitable method, and returns the response."""
    response = api.request(
        method, f"{api.base_url}/v{api.api_version}/{path}", timeout=API_TIMEOUT_S, **arguments
    )
    try:
        response.raise_for_status()
    except requests.HTTPError as error:
        docker.errors.create_api_error_from_http_exception(error)
    return response


def unix_time(text):
    """Converts a time of the Engine API, in any time zone. The year 1 stands for never."""
    return datetime.datetime.fromisoformat(text).timestamp()


def find(services, key, resource):
    if key not in services:
        raise Failure(f"{resource} does not exist: deploy it, or delete its target")
    return services[key]


def aliases(name, labels):
    """Returns a service's names in Traefik's labels, and its name within a Swarm stack."""
    names = {key.split(".")[3] for key in labels if key.startswith("traefik.http.services.")}
    if stack := labels.get("com.docker.stack.namespace"):
        names.add(name.removeprefix(f"{stack}_"))
    return sorted(names)
