"""A minimal Kubernetes API client for tests. It is much cheaper than running kubectl."""
import http.client
import json
import ssl
import threading
import time


def timestamp(seconds_ago=0):
    return time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime(time.time() - seconds_ago))


class ApiClient:
    """Keeps one connection per thread to a server on loopback."""

    def __init__(self, port, ca_file, token, headers=None):
        self.port, self.ca_file, self.token = port, ca_file, token
        self.headers = {"Authorization": f"Bearer {token}", **(headers or {})}
        self.url = f"https://127.0.0.1:{port}"
        self.local = threading.local()

    def connect(self, timeout):
        return http.client.HTTPSConnection(
            "127.0.0.1",
            self.port,
            timeout=timeout,
            context=ssl.create_default_context(cafile=self.ca_file),
        )

    def request(self, method, path, body=None, content_type="application/json"):
        """Returns (status, body), with JSON decoded. The status is 0 without a response."""
        headers = {**self.headers, "Content-Type": content_type}
        for _ in range(2):  # The server may have closed an idle connection.
            try:
                connection = self.local.__dict__.pop("connection", None) or self.connect(90)
                connection.request(
                    method, path, None if body is None else json.dumps(body), headers
                )
                response = connection.getresponse()
                text = response.read().decode()
            except (OSError, http.client.HTTPException) as error:
                text = str(error)
                continue
            self.local.connection = connection
            return response.status, json.loads(text) if text.startswith("{") else text
        return 0, text

    def call(self, method, path, *args):
        """Works like request(), but asserts success and returns only the body."""
        status, body = self.request(method, path, *args)
        assert 200 <= status < 300, f"{method} {path}: {status} {body}"
        return body

    def get(self, path):
        return self.call("GET", path)

    def patch(self, path, body):
        return self.call("PATCH", path, body, "application/merge-patch+json")

    def delete(self, path):
        return self.call("DELETE", path)

    def create(self, manifest):
        """Creates an object whose kind has a regular plural, and returns its path."""
        version, metadata = manifest["apiVersion"], manifest["metadata"]
        path = f"/apis/{version}" if "/" in version else f"/api/{version}"
        if "namespace" in metadata:
            path += f"/namespaces/{metadata['namespace']}"
        path += f"/{manifest['kind'].lower()}s"
        return f"{path}/{self.call('POST', path, manifest)['metadata']['name']}"

    def watch(self, path, version="0"):
        """Yields (event type, object), after `version` or starting with the existing objects."""
        connection = self.connect(None)
        connection.request(
            "GET", f"{path}?watch=true&resourceVersion={version}", None, self.headers
        )
        response = connection.getresponse()
        for line in response if response.status == 200 else ():
            event = json.loads(line)
            yield event["type"], event["object"]
