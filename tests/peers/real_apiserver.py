"""Runs a real kube-apiserver with etcd. There are no controllers or kubelets, so tests set the
status of workloads themselves.
"""
import http.client
import json
import os
import ssl
import subprocess

from fake_apiserver import ApiServer, certificate
from fleet import OK, SLOW, Process, free_port, run_regent, wait_until, write
from peers import find, installed, peer

ADMIN = "0123456789abcdef"  # The administrator's bearer token.
MERGE = "application/merge-patch+json"
WORKLOAD = "/apis/apps/v1/namespaces/{}/{}/{}"


def api_request(server, verb, path, body=None, token=ADMIN, content_type=MERGE):
    """Sends a request to a real or fake API server and returns (status, body)."""
    connection = http.client.HTTPSConnection(
        server.url.removeprefix("https://"), timeout=30 * SLOW,
        context=ssl.create_default_context(cafile=server.ca))
    try:
        connection.request(
            verb, path, None if body is None else json.dumps(body),
            {"Authorization": f"Bearer {token}", "Content-Type": content_type})
        response = connection.getresponse()
        text = response.read()
        return response.status, json.loads(text) if text[:1] == b"{" else text
    finally:
        connection.close()


def api_server(folder):
    """Returns the real API server if it is built, and otherwise the fake one. Both accept the
    ADMIN token and provide create_workload() and reconcile() in the namespace `shop`.
    """
    return Kubernetes(folder) if find("apiserver") else ApiServer(folder, ADMIN)


def etcd(folder):
    """Returns an etcd process for the API server, not yet started."""
    process = Process("etcd", [installed("etcd")], os.path.join(folder, "etcd.log"))
    process.url, members = (f"http://127.0.0.1:{port}" for port in (process.http, free_port()))
    process.argv += [
        "--data-dir", os.path.join(folder, "etcd"), "--unsafe-no-fsync",
        "--listen-client-urls", process.url, "--advertise-client-urls", process.url,
        "--listen-peer-urls", members, "--initial-advertise-peer-urls", members,
        "--initial-cluster", f"default={members}"]
    return process


def front_proxy(folder):
    """Creates the API server's front proxy certificate and returns the flags that use it."""
    pki, front = (os.path.join(folder, name) for name in ("pki", "front"))
    assert run_regent("pki", "init", pki).code == OK
    assert run_regent("pki", "issue", pki, "operator/front", front).code == OK
    return ["--requestheader-client-ca-file", os.path.join(pki, "ca.pem"),
            "--requestheader-username-headers", "X-Remote-User",
            "--requestheader-group-headers", "X-Remote-Group",
            "--requestheader-extra-headers-prefix", "X-Remote-Extra-",
            "--proxy-client-cert-file", os.path.join(front, "cert.pem"),
            "--proxy-client-key-file", os.path.join(front, "key.pem")]


class Kubernetes:
    """A running API server. `env` is the environment for kubectl."""

    def __init__(self, folder):
        self.server = Process("kube-apiserver", [peer("apiserver")],
                              os.path.join(folder, "apiserver.log"))
        self.etcd = etcd(folder)
        self.url = f"https://127.0.0.1:{self.server.http}"
        key, self.ca = certificate(folder)
        self.server.argv += [
            "--etcd-servers", self.etcd.url, "--endpoint-reconciler-type", "none",
            "--bind-address", "127.0.0.1", "--secure-port", str(self.server.http),
            "--service-cluster-ip-range", "10.0.0.0/24",
            "--tls-cert-file", self.ca, "--tls-private-key-file", key,
            "--authorization-mode", "RBAC", "--token-auth-file",
            write(folder, "tokens", f"{ADMIN},admin,1,system:masters\n"),
            "--service-account-issuer", "https://kubernetes.default.svc",
            "--service-account-key-file", self.ca,
            "--service-account-signing-key-file", key, *front_proxy(folder)]
        self.env = {**os.environ, "KUBECACHEDIR": folder, "KUBECONFIG": write(
            folder, "config", json.dumps({
                "clusters": [{"name": "it", "cluster": {
                    "server": self.url, "certificate-authority": self.ca}}],
                "users": [{"name": "it", "user": {"token": ADMIN}}],
                "contexts": [{"name": "it", "context": {
                    "cluster": "it", "user": "it"}}],
                "current-context": "it"}))}
        try:
            self.etcd.start()
            self.server.start()
            wait_until(self.is_ready, 120, lambda: self.server.log_text()[-3000:])
            self.kubectl("create", "namespace", "shop")
        except BaseException:
            self.close()
            raise

    def close(self):
        self.server.kill()
        self.etcd.kill()

    def is_ready(self):
        assert self.server.is_running() and self.etcd.is_running(), self.server.log_text()
        try:
            return api_request(self, "GET", "/readyz")[0] == 200
        except OSError:
            return False

    def kubectl(self, *args, stdin=None):
        """Runs kubectl, asserts success and returns its stdout."""
        completed = subprocess.run([installed("kubectl"), *args], env=self.env,
                                   input=stdin, capture_output=True, text=True,
                                   timeout=120 * SLOW)
        assert completed.returncode == 0, (args, completed)
        return completed.stdout

    def create_workload(self, workload, size):
        namespace, resource, name = workload
        self.kubectl("-n", namespace, "create", resource.removesuffix("s"), name,
                     "--image", "any", "--replicas", str(size))

    def reconcile(self, workload, ready=None):
        """Sets the workload's status to its desired replica count and returns that count.
        `ready` is the number of ready pods, by default all.
        """
        path = WORKLOAD.format(*workload)
        size = api_request(self, "GET", path)[1]["spec"]["replicas"]
        status, body = api_request(self, "PATCH", path + "/status", {"status": {
            "replicas": size, "readyReplicas": size if ready is None else ready}})
        assert status == 200, body
        return size
