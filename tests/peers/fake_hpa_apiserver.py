"""Fake Kubernetes API server for the real HorizontalPodAutoscaler controller. It serves one
autoscaler and one workload with /scale, and proxies external metrics requests to regentd.
"""
import http.server
import json
import threading

from fleet import http_get

GROUPS = {
    "apps/v1": [("deployments", "Deployment", None),
                ("deployments/scale", "Scale", "autoscaling")],
    "autoscaling/v2": [("horizontalpodautoscalers", "HorizontalPodAutoscaler", None)],
}
CORE = [("pods", "Pod", None), ("events", "Event", None)]
WATCH_S = 5  # The duration of an empty watch; the client then starts another.


def resources(version, rows):
    return {"kind": "APIResourceList", "apiVersion": "v1", "groupVersion": version,
            "resources": [{"name": name, "singularName": "", "namespaced": True,
                           "kind": kind, "verbs": ["get", "list", "update"],
                           **({"group": group, "version": "v1"} if group else {})}
                          for name, kind, group in rows]}


class FakeHpaApiServer:
    def __init__(self, autoscaler, metrics_port):
        self.autoscaler, self.metrics_port = autoscaler, metrics_port
        self.size, self.stopping = 2, threading.Event()
        # The autoscaler's last status (as in `kubectl describe hpa`), in protobuf.
        self.status = b""
        autoscaler["metadata"] |= {"uid": "h1", "resourceVersion": "1"}
        for direction in autoscaler["spec"]["behavior"].values():
            direction.setdefault("selectPolicy", "Max")  # The real server sets this default.
        outer = self

        class Handler(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def handle_one(self):
                body = self.rfile.read(int(self.headers["content-length"] or 0))
                if "watch=true" in self.path and \
                        "sendInitialEvents" not in self.path:
                    outer.stopping.wait(WATCH_S)
                    status, text = 200, ""
                else:
                    status, text = outer.respond(self.command, self.path, body)
                self.send_response(status)
                self.send_header("Content-Type", "application/json")
                self.send_header("Content-Length", str(len(text.encode())))
                self.end_headers()
                self.wfile.write(text.encode())

            do_GET = do_PUT = do_POST = do_PATCH = handle_one

            def log_message(self, *args):
                pass

        self.server = http.server.ThreadingHTTPServer(("127.0.0.1", 0), Handler)
        self.server.daemon_threads = True
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.thread = threading.Thread(target=self.server.serve_forever)
        self.thread.start()

    def close(self):
        self.stopping.set()
        self.server.shutdown()
        self.thread.join()
        self.server.server_close()

    def respond(self, method, target, body):
        """Returns the status and the text of the response."""
        path = target.partition("?")[0]
        if path.startswith("/apis/external.metrics.k8s.io/"):
            return http_get(self.metrics_port, target)
        if "sendInitialEvents" in target:  # The client falls back to a list request.
            return 422, json.dumps({"kind": "Status", "apiVersion": "v1",
                                    "status": "Failure", "reason": "Invalid",
                                    "code": 422})
        if path.endswith("/events") or "/events/" in path:
            return 201, json.dumps({"kind": "Event", "apiVersion": "v1",
                                    "metadata": {"name": "e"}})
        if path.endswith("/scale"):
            if method == "PUT":
                self.size = json.loads(body)["spec"].get("replicas", 0)
            return 200, json.dumps(self.scale())
        if path.endswith("/status") and method == "PUT":
            self.status = body
        output = self.lookup(path)
        return (404, "{}") if output is None else (200, json.dumps(output))

    def scale(self):
        return {"kind": "Scale", "apiVersion": "autoscaling/v1",
                "metadata": {"name": "checkout", "namespace": "shop", "uid": "d1",
                             "resourceVersion": "100"},
                "spec": {"replicas": self.size},
                "status": {"replicas": self.size, "selector": "app=checkout"}}

    def lookup(self, path):
        lists = {"/apis/autoscaling/v2/horizontalpodautoscalers":
                 ("HorizontalPodAutoscalerList", "autoscaling/v2", [self.autoscaler]),
                 "/api/v1/pods": ("PodList", "v1", [])}
        if path in lists:
            kind, version, items = lists[path]
            return {"kind": kind, "apiVersion": version,
                    "metadata": {"resourceVersion": "1"}, "items": items}
        if path == "/api":
            return {"kind": "APIVersions", "versions": ["v1"]}
        if path == "/apis":
            return {"kind": "APIGroupList", "apiVersion": "v1", "groups": [
                {"name": version.split("/")[0], "preferredVersion": entry,
                 "versions": [entry]} for version in GROUPS
                for entry in [{"groupVersion": version,
                               "version": version.split("/")[1]}]]}
        if path == "/api/v1":
            return resources("v1", CORE)
        if path.removeprefix("/apis/") in GROUPS:
            version = path.removeprefix("/apis/")
            return resources(version, GROUPS[version])
        return self.autoscaler if "/horizontalpodautoscalers/" in path else None
