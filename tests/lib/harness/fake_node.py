"""Stands in for the kubelet and for the three metrics APIs. No container runs.

Usage: fake_node.py FOLDER, where FOLDER belongs to a ControlPlane.

Scheduled pods become Running and Ready, and their deletion is completed. The annotation
`ready-after` delays readiness by that many seconds, and `pod-ip` sets the address. Pods that
name another scheduler are left alone, so a test can write their status itself.
ControlPlane.set_metrics() sets what the metrics APIs return.
"""
import collections
import http.client
import http.server
import json
import re
import ssl
import sys
import threading
import time
import urllib.parse

from harness.api_client import ApiClient, timestamp

METRICS_APIS = {
    "metrics.k8s.io": "v1beta1",
    "custom.metrics.k8s.io": "v1beta2",
    "external.metrics.k8s.io": "v1beta1",
}
WINDOW_S = 15  # The resolution of metrics-server in its own manifests.

pods = collections.defaultdict(dict)  # {namespace: {name: pod}}
metrics = collections.defaultdict(dict)  # {namespace: arguments of set_metrics()}


def set_ready(api, path, pod, ready):
    address = pod["metadata"].get("annotations", {}).get("pod-ip", "127.0.0.1")
    api.request(
        "PATCH",
        f"{path}/status",
        {
            "status": {
                "phase": "Running",
                "startTime": pod["metadata"]["creationTimestamp"],
                "podIP": address,
                "conditions": [
                    {"type": "Ready", "status": str(ready), "lastTransitionTime": timestamp()}
                ],
            }
        },
        "application/strategic-merge-patch+json",
    )


def is_regent_pod(pod):
    return labels_of(pod).get("app.kubernetes.io/name") == "regent"


def sync_pod(api, pod):
    metadata = pod["metadata"]
    path = f"/api/v1/namespaces/{metadata['namespace']}/pods/{metadata['name']}"
    if pod["spec"]["schedulerName"] != "default-scheduler":
        return
    if is_regent_pod(pod) and "pod-runner" in labels_of(api.get("/api/v1/nodes/node-1")):
        return  # pod_runner.py runs it.
    if "deletionTimestamp" in metadata:
        api.request("DELETE", path, {"gracePeriodSeconds": 0})
    elif "nodeName" in pod["spec"] and pod["status"]["phase"] == "Pending":
        delay = float(metadata.get("annotations", {}).get("ready-after", 0))
        set_ready(api, path, pod, delay == 0)
        if delay:
            threading.Timer(delay, set_ready, (api, path, pod, True)).start()


def run_kubelet(api):
    while True:
        pods.clear()
        try:
            for event, pod in api.watch("/api/v1/pods"):
                metadata = pod["metadata"]
                if event == "DELETED":
                    pods[metadata["namespace"]].pop(metadata["name"], None)
                elif event != "ERROR":
                    pods[metadata["namespace"]][metadata["name"]] = pod
                    sync_pod(api, pod)
        except (OSError, http.client.HTTPException, ValueError):
            pass
        time.sleep(1)


def labels_of(pod):
    return pod["metadata"].get("labels", {})


def is_serving(pod):
    return "deletionTimestamp" not in pod["metadata"] and any(
        (c["type"], c["status"]) == ("Ready", "True") for c in pod["status"].get("conditions", [])
    )


def select_pods(namespace, selector):
    """Returns the pods that match the equality terms of a label selector."""
    wanted = set(re.findall(r"([\w./-]+)==?([\w.-]*)", selector))
    return [pod for pod in list(pods[namespace].values()) if wanted <= labels_of(pod).items()]


def pod_metrics(namespace, selector):
    state = metrics[namespace]
    serving = collections.Counter(
        labels_of(pod).get("app") for pod in select_pods(namespace, "") if is_serving(pod)
    )
    for pod in select_pods(namespace, selector):
        name, app = pod["metadata"]["name"], labels_of(pod).get("app")
        usage = state.get("usage", {}).get(name)
        total = state.get("cpu", {}).get(app)
        if usage is None and total is not None and pod["status"]["phase"] == "Running":
            cores = total / max(serving[app], 1) if is_serving(pod) else 0
            usage = {
                pod["spec"]["containers"][0]["name"]: {
                    "cpu": f"{round(cores * 1e9)}n",
                    "memory": "65536Ki",
                }
            }
        if usage:
            yield {
                "metadata": {"name": name, "namespace": namespace, "labels": labels_of(pod)},
                "timestamp": timestamp(state.get("age_s", {}).get(name, 0)),
                "window": f"{state.get('window_s', WINDOW_S)}s",
                "containers": [{"name": c, "usage": u} for c, u in usage.items()],
            }


def custom_metrics(namespace, path, selector):
    resource, name, metric = (path if path.count("/") == 2 else f"/{path}").split("/")
    names = (
        [name]
        if name != "*"
        else [pod["metadata"]["name"] for pod in select_pods(namespace, selector)]
    )
    for name in names:
        value = metrics[namespace].get("custom", {}).get(path.replace("*", name))
        if value is not None:
            yield {
                "describedObject": {
                    "kind": resource.split(".")[0][:-1].title(),
                    "namespace": namespace,
                    "name": name,
                },
                "metric": {"name": metric},
                "timestamp": timestamp(),
                "value": str(value),
            }


def external_metrics(namespace, metric, selector):
    values = metrics[namespace].get("external", {})
    for value in values.get(f"{metric}?{selector}" if selector else metric) or []:
        age_s = metrics[namespace].get("age_s", {}).get(metric, 0)
        yield {"metricName": metric, "timestamp": timestamp(age_s), "value": str(value)}


def respond(path, selector):
    """Returns the body for a request to one of the metrics APIs, or None for 404."""
    match = re.fullmatch(r"/apis/([^/]+)/(\w+)(?:/namespaces/([^/]+))?(?:/(.+))?", path)
    if not match:
        return None
    group, version, namespace, rest = match.groups()
    if not rest:
        kind = "PodMetrics" if group == "metrics.k8s.io" else "MetricValueList"
        return {
            "kind": "APIResourceList",
            "apiVersion": "v1",
            "groupVersion": f"{group}/{version}",
            "resources": [
                {
                    "name": "pods" if kind == "PodMetrics" else "values",
                    "kind": kind,
                    "singularName": "",
                    "namespaced": True,
                    "verbs": ["get", "list"],
                }
            ],
        }
    if group == "metrics.k8s.io":
        kind = "PodMetricsList"
        items = [
            item
            for each in ([namespace] if namespace else list(pods))
            for item in pod_metrics(each, selector)
        ]
    elif group == "custom.metrics.k8s.io":
        kind, items = "MetricValueList", list(custom_metrics(namespace, rest, selector))
    else:
        kind, items = "ExternalMetricValueList", list(external_metrics(namespace, rest, selector))
    return {"kind": kind, "apiVersion": f"{group}/{version}", "metadata": {}, "items": items}


class MetricsHandler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"
    disable_nagle_algorithm = True

    def send_json(self, body):
        text = json.dumps(
            body
            or {
                "kind": "Status",
                "apiVersion": "v1",
                "status": "Failure",
                "reason": "NotFound",
                "code": 404,
            }
        ).encode()
        self.send_response(200 if body else 404)
        self.send_header("Content-Type", "application/json")
        self.send_header("Content-Length", str(len(text)))
        self.end_headers()
        self.wfile.write(text)

    def do_GET(self):
        url = urllib.parse.urlsplit(self.path)
        self.send_json(
            respond(
                urllib.parse.unquote(url.path),
                dict(urllib.parse.parse_qsl(url.query)).get("labelSelector", ""),
            )
        )

    def do_PATCH(self):
        state = metrics[self.path[1:]]
        for key, value in json.loads(self.rfile.read(int(self.headers["Content-Length"]))).items():
            state[key] = {**state.get(key, {}), **value} if isinstance(value, dict) else value
        self.send_json({"status": "Success"})

    def log_message(self, *_):
        pass


class MetricsServer(http.server.ThreadingHTTPServer):
    request_queue_size = 128


def serve_metrics(folder, port):
    """Serves the metrics APIs on another thread."""
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(f"{folder}/server.crt", f"{folder}/server.key")
    server = MetricsServer(("127.0.0.1", port), MetricsHandler)
    server.socket = context.wrap_socket(
        server.socket, server_side=True, do_handshake_on_connect=False
    )
    threading.Thread(target=server.serve_forever, daemon=True).start()


def main(folder):
    with open(f"{folder}/plane.json", encoding="utf-8") as file:
        plane = json.load(file)
    serve_metrics(folder, plane["metrics_port"])
    run_kubelet(ApiClient(plane["port"], f"{folder}/server.crt", plane["token"]))


if __name__ == "__main__":
    main(sys.argv[1])
