"""Fake Kubernetes API server with workloads, the /scale subresource, RBAC, tokens and TLS.

It responds like kube-apiserver 1.37. test_real_apiserver.py compares the two if the real
one, which takes twenty minutes to build, is available.
"""
import http.server
import json
import os
import re
import ssl
import subprocess
import threading

PATH = re.compile(r"/apis/apps/v1/namespaces/([^/]+)/([^/]+)/([^/?]+)"
                  r"(/scale)?(?:\?(.*))?$")
KINDS = {"deployments": "Deployment", "replicasets": "ReplicaSet",
         "statefulsets": "StatefulSet"}
# The discovery documents, from which kubectl learns the kinds and their /scale
# subresources.
DISCOVERY = {
    "/api": {"kind": "APIVersions", "versions": ["v1"]},
    "/api/v1": {"kind": "APIResourceList", "groupVersion": "v1",
                "resources": []},
    "/apis": {"kind": "APIGroupList", "apiVersion": "v1", "groups": [
        {"name": "apps", "versions": [
            {"groupVersion": "apps/v1", "version": "v1"}]}]},
    "/apis/apps/v1": {
        "kind": "APIResourceList", "apiVersion": "v1",
        "groupVersion": "apps/v1", "resources": [
            {"name": name, "singularName": "", "namespaced": True,
             "kind": kind, "verbs": ["get", "patch"], **kwargs}
            for resource, singular in KINDS.items()
            for name, kind, kwargs in (
                (resource, singular, {}),
                (resource + "/scale", "Scale",
                 {"group": "autoscaling", "version": "v1"}))]}}
USER = "system:serviceaccount:shop:regent-scaler"
REASONS = {401: "Unauthorized", 403: "Forbidden", 404: "NotFound",
           409: "Conflict", 415: "UnsupportedMediaType", 422: "Invalid"}


def certificate(folder):
    """Creates a self-signed certificate for 127.0.0.1 and returns [key path, cert path]."""
    files = [os.path.join(folder, name) for name in ("key.pem", "ca.crt")]
    subprocess.run(
        ["openssl", "req", "-x509", "-newkey", "ec", "-pkeyopt",
         "ec_paramgen_curve:prime256v1", "-nodes", "-keyout", files[0], "-out",
         files[1], "-days", "2", "-subj", "/CN=kubernetes", "-addext",
         "subjectAltName=IP:127.0.0.1"],
        check=True, capture_output=True, timeout=60)
    return files


class ApiServer:
    """`sizes` maps (namespace, resource, name) to replicas; pods are ready immediately.
    `rules` has the allowed (verb, resource) pairs, or is None to allow everything.
    """

    def __init__(self, folder, token):
        self.key, self.ca = certificate(folder)
        self.token, self.rules, self.sizes = token, None, {}
        self.faults = []  # Error statuses for the next patches.
        self.before_patch = None  # Called once, before the next patch is applied.
        self.requests = []  # (verb, resource, is dry run) of each request.
        self.lock = threading.Lock()
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(self):
                self.respond("get")

            def do_PATCH(self):
                self.respond("patch")

            def respond(self, verb):
                body = self.rfile.read(int(self.headers["content-length"] or 0))
                with outer.lock:
                    status, output = outer.handle_request(verb, self.path, self.headers,
                                                          body)
                text = json.dumps(output).encode()
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(text)))
                self.end_headers()
                self.wfile.write(text)

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
        context.load_cert_chain(self.ca, self.key)
        self.server.socket = context.wrap_socket(
            self.server.socket, server_side=True,
            do_handshake_on_connect=False)
        self.url = f"https://127.0.0.1:{self.server.server_port}"
        self.thread = threading.Thread(target=self.server.serve_forever,
                                       daemon=True)
        self.thread.start()

    def create_workload(self, workload, size):
        self.sizes[workload] = size

    def reconcile(self, workload):
        """Returns the replica count. The fake needs no reconciliation."""
        return self.sizes[workload]

    def close(self):
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()

    def handle_request(self, verb, path, headers, body):
        """Returns the status and the JSON body of the response."""
        if headers["authorization"] != f"Bearer {self.token}":
            return failure(401, "Unauthorized")
        if path.split("?")[0] in DISCOVERY:
            return 200, DISCOVERY[path.split("?")[0]]
        match = PATH.match(path)
        if not match:
            return failure(404, "the server could not find the requested resource")
        namespace, kind, name, scale, query = match.groups()
        resource, workload = kind + (scale or ""), (namespace, kind, name)
        dry = "dryRun=All" in (query or "")
        self.requests.append((verb, resource, dry))
        if self.rules is not None and (verb, resource) not in self.rules:
            return failure(403, f'{kind}.apps "{name}" is forbidden: User "{USER}" '
                           f'cannot {verb} resource "{resource}" in API group '
                           f'"apps" in the namespace "{namespace}"')
        if workload not in self.sizes:
            return failure(404, f'{kind}.apps "{name}" not found')
        if verb == "get":
            return 200, self.render(workload, scale)
        if headers["content-type"] == "application/merge-patch+json":
            self.sizes[workload] = json.loads(body)["spec"]["replicas"]
            return 200, self.render(workload, scale)
        if headers["content-type"] != "application/json-patch+json":
            return failure(415, "415: Unsupported Media Type")
        if self.faults and not dry:
            return failure(self.faults.pop(0), "fault injected by the test")
        if self.before_patch is not None and not dry:
            self.before_patch()
            self.before_patch = None
        return self.patch(workload, json.loads(body), dry)

    def render(self, workload, scale, desired=None):
        """Returns the workload or its Scale object, with `desired` as the new size if given.
        Zero counts are omitted, except in the workload's own spec.
        """
        size = self.sizes[workload]
        desired = size if desired is None else desired
        spec = {"replicas": desired} if desired or not scale else {}
        status = {"replicas": size} if size else {}
        if not scale and size:
            status["readyReplicas"] = size
        group, kind = ("autoscaling", "Scale") if scale else \
            ("apps", KINDS[workload[1]])
        return {"apiVersion": f"{group}/v1", "kind": kind,
                "metadata": {"namespace": workload[0], "name": workload[2]},
                "spec": spec, "status": status}

    def patch(self, workload, operations, dry):
        spec = self.render(workload, True)["spec"]
        for operation in operations:
            assert operation["path"] == "/spec/replicas"
            if operation["op"] == "test":
                if spec.get("replicas") != operation["value"]:
                    return failure(422, "the server rejected our request due to "
                                   "an error in our request")
            else:
                assert operation["op"] == "add"
                spec["replicas"] = operation["value"]
        desired = spec.get("replicas", 0)
        body = self.render(workload, True, desired)
        if not dry:
            self.sizes[workload] = desired
        return 200, body


def failure(status, message):
    return status, {"kind": "Status", "status": "Failure", "message": message,
                    "reason": REASONS.get(status, "InternalError"),
                    "code": status}
