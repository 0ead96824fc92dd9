"""Emulates, on a Unix socket, the part of the Docker Engine API that Compose and the Docker
plugin use. Nothing is run. Tests read and change the state directly.
"""
import copy
import hashlib
import http.server
import itertools
import json
import re
import socketserver
import threading
from urllib.parse import parse_qsl, urlsplit

API_VERSION = "1.47"


class Refusal(Exception):
    """Its arguments are an HTTP status and a message."""


def matches(labels, query):
    wanted = json.loads(query.get("filters", "{}")).get("label", ())
    return all(
        name in labels and (not equals or labels[name] == value)
        for name, equals, value in (label.partition("=") for label in wanted)
    )


def find(objects, key):
    for each in list(objects):
        if key in (each["Id"], each["Name"].lstrip("/")):
            return each
    raise Refusal(404, f"no such object: {key}")


class Engine(socketserver.ThreadingUnixStreamServer):
    daemon_threads = True
    request_queue_size = 128  # A full backlog of a Unix socket refuses connections.

    def __init__(self, path):
        super().__init__(path, Handler)
        self.containers, self.networks, self.services, self.tasks = [], [], [], []
        self.requests, self.serial, self.image = [], itertools.count(1), "sha256:" + "a" * 64
        self.stop_timeouts, self.events = [], []
        self.before = lambda method, path: None  # It can block, or raise Refusal.
        threading.Thread(target=self.serve_forever, args=(0.05,), daemon=True).start()

    def new_id(self):
        return hashlib.sha256(str(next(self.serial)).encode()).hexdigest()

    def list_containers(self, query, _body):
        return [
            {
                "Id": each["Id"],
                "Names": [each["Name"]],
                "Labels": each["Config"]["Labels"],
                "State": each["State"]["Status"],
                "Status": each["Text"],
                "Created": each.get("CreatedAt", 1),
                "Image": each["Config"]["Image"],
                "ImageID": each["Image"],
                "NetworkSettings": each["NetworkSettings"],
            }
            for each in list(self.containers)
            if matches(each["Config"]["Labels"], query)
        ]

    def create_container(self, query, body):
        networks = body.pop("NetworkingConfig", {}).get("EndpointsConfig") or {}
        container = {
            "Id": self.new_id(),
            "Name": "/" + query["name"],
            "Image": self.image,
            "Text": "Created",
            "HostConfig": body.pop("HostConfig"),
            "Config": body,
            "State": {"Status": "created"},
            "NetworkSettings": {
                "Networks": {
                    name: {"NetworkID": find(self.networks, name)["Id"]} for name in networks
                }
            },
        }
        self.containers.append(container)
        return {"Id": container["Id"]}

    def set_state(self, query, _body, key, action):
        runs = action == "start"
        if not runs:
            self.stop_timeouts.append(query.get("t"))
        container = find(self.containers, key)
        self.add_event(container, *(("start",) if runs else ("kill", "15")))
        container.update(
            State={"Status": "running" if runs else "exited", "ExitCode": 0},
            Text="Up 1 second" if runs else "Exited (0)",
        )

    def add_event(self, container, action, signal=None):
        self.events.append(
            {
                "Action": action,
                "Actor": {
                    "ID": container["Id"],
                    "Attributes": {"signal": signal} if signal else {},
                },
            }
        )

    def remove_container(self, query, _body, key):
        container = find(self.containers, key)
        if container["State"]["Status"] == "running" and query.get("force") not in ("1", "True"):
            raise Refusal(409, "container is running")
        self.containers.remove(container)

    def create_network(self, _query, body):
        self.networks.append({"Id": self.new_id(), "Name": body["Name"], "Labels": body["Labels"]})
        return {"Id": self.networks[-1]["Id"]}

    def list_services(self, _query, _body):
        return [
            {
                **copy.deepcopy(service),
                "ServiceStatus": {
                    "RunningTasks": sum(
                        task["ServiceID"] == service["ID"] and task["Status"]["State"] == "running"
                        for task in self.tasks
                    )
                },
            }
            for service in self.services
        ]

    def update_service(self, query, body, key):
        (service,) = (each for each in self.services if each["ID"] == key)
        if int(query["version"]) != service["Version"]["Index"]:
            raise Refusal(500, "rpc error: code = Unknown desc = update out of sequence")
        service.update(Spec=body, Version={"Index": int(query["version"]) + 1}, UpdateStatus=None)
        return {}

    def answer(self, method, path, query, body):
        routes = {
            "(?:GET|HEAD) /_ping": lambda *_: None,
            "GET /version": lambda *_: {"ApiVersion": API_VERSION, "Version": "27.5.1"},
            "GET /info": lambda *_: {"Swarm": {"ControlAvailable": bool(self.services)}},
            "GET /images/.*/json": lambda *_: {"Id": self.image, "Config": {}},
            "GET /events": lambda *_: "".join(
                json.dumps(each) + "\n" for each in list(self.events)
            ).encode(),
            "GET /volumes": lambda *_: {"Volumes": []},
            "GET /networks": lambda *_: [
                each for each in self.networks if matches(each["Labels"], query)
            ],
            "POST /networks/create": self.create_network,
            "GET /networks/([^/]*)": lambda *args: find(self.networks, args[2]),
            "GET /containers/json": self.list_containers,
            "POST /containers/create": self.create_container,
            "GET /containers/(.*)/json": lambda *args: find(self.containers, args[2]),
            "POST /containers/(.*)/(start|stop)": self.set_state,
            "DELETE /containers/(.*)": self.remove_container,
            "GET /services": self.list_services,
            "POST /services/(.*)/update": self.update_service,
            "GET /tasks": lambda *_: [
                task
                for task in self.tasks
                if task["ServiceID"] in json.loads(query["filters"])["service"]
            ],
        }
        self.requests.append((method, path))
        self.before(method, path)
        for pattern, route in routes.items():
            if match := re.fullmatch(pattern, f"{method} {path}"):
                return route(query, body, *match.groups())
        raise Refusal(501, f"{method} {path} is not emulated")


class Handler(http.server.BaseHTTPRequestHandler):
    protocol_version = "HTTP/1.1"

    def do_GET(self):
        url = urlsplit(self.path)
        body = json.loads(self.rfile.read(int(self.headers["Content-Length"] or 0)) or "null")
        try:
            result = self.server.answer(
                self.command, re.sub(r"^/v[\d.]+", "", url.path), dict(parse_qsl(url.query)), body
            )
            status = 200
        except Refusal as refusal:
            status, result = refusal.args[0], {"message": refusal.args[1]}
        text = (
            (result or b"")
            if result is None or isinstance(result, bytes)
            else json.dumps(result).encode()
        )
        self.send_response(status)
        for header in (
            ("Api-Version", API_VERSION),
            ("Content-Type", "application/json"),
            ("Content-Length", len(text)),
        ):
            self.send_header(*header)
        self.end_headers()
        self.wfile.write(text)

    do_HEAD = do_POST = do_DELETE = do_GET

    def log_message(self, *args):
        pass
