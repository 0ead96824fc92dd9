"""Runs the pods of the Helm chart with the programs of a build directory, without a container
engine or root. To try the manual, run this in the build directory and follow its output:

    python3 ../../tests/integration/kubernetes/pod_runner.py NEW_FOLDER

Each pod gets its own IP address, user ID and read-only root, with the host's /usr in place of
the image. Its command, environment, volumes, service account token and readiness probe
come from the Pod object. A shared /etc/hosts, built from the EndpointSlices, stands in for
DNS. Pods reach each other and the API server, and the host reaches a Service at its cluster IP.

Network policies, resource limits, seccomp and fsGroup are not enforced, and a failing liveness
probe only makes a pod unready. All other pods are left to fake_node.py.
"""
import base64
import contextlib
import functools
import http.client
import itertools
import os
import re
import shlex
import shutil
import signal
import socket
import ssl
import subprocess
import sys
import time

import kubelet_api
from harness import control_plane
from harness.api_client import timestamp
from harness.fleet import BUILD, SOURCE, program, write
from linux_namespace import TOOLS_ENV, Forwarder, Namespace, spawn

CONTROLLERS = control_plane.CONTROLLERS + ",cronjob,endpoint,endpointslice,pvc-protection"
SELECTOR = "?labelSelector=app.kubernetes.io/name=regent"
NODE = "/api/v1/nodes/node-1"
# The image's programs: Regent's own, and those of Debian's essential packages that pods may use.
PROGRAMS = ["regent", "regentd", "regent-agent"]
TOOLS = ["cat", "find", "id", "ls", "sh"]
POLL_S = 0.5


class MissingObject(Exception):
    """A pod refers to a Secret or ConfigMap that does not exist yet."""


def replace_file(path, text, mode=0o644):
    """Replaces a file atomically, unless it already has this text."""
    with contextlib.suppress(FileNotFoundError), open(path, encoding="utf-8") as file:
        if file.read() == text:
            return
    os.chmod(write(*os.path.split(f"{path}~"), text), mode)
    os.rename(f"{path}~", path)


class Pod:
    """Runs a pod with one container, on its own thread."""

    def __init__(self, runner, manifest):
        metadata, self.spec = manifest["metadata"], manifest["spec"]
        self.metadata, self.runner, self.api = metadata, runner, runner.plane
        self.namespace, self.name, self.uid = (metadata[k] for k in ("namespace", "name", "uid"))
        self.path = f"/api/v1/namespaces/{self.namespace}/pods/{self.name}"
        (self.container,) = self.spec["containers"]
        self.number = next(runner.numbers)
        self.ip = "10.244.%d.%d" % divmod(self.number, 256)
        self.folder = f"{runner.folder}/{self.name}-{self.number}"
        self.log = write(self.folder, "log", "")
        self.sandbox = self.ready = self.exit_status = self.started_at = self.stopped_at = None
        self.env, self.restarts, self.terminating = {}, 0, False
        self.process, self.ready_at, self.is_lost = None, None, False
        self.tokens = {}
        self.thread = spawn(self.run)

    def log_text(self):
        with open(self.log, encoding="utf-8", errors="replace") as file:
            return file.read()

    def is_ready(self):
        return self.ready and not self.terminating

    # -- Faults ---------------------------------------------------------------

    @contextlib.contextmanager
    def frozen(self):
        """Stops the pod without closing its connections, as a failed node does."""
        self.process.send_signal(signal.SIGSTOP)
        try:
            yield
        finally:
            self.process.send_signal(signal.SIGCONT)

    @contextlib.contextmanager
    def cut_off(self):
        """Drops the pod's traffic with other pods. It still reaches the API server."""
        self.runner.network.run(f"ip link set pod{self.number} nomaster")
        try:
            yield
        finally:
            self.runner.network.run(f"ip link set pod{self.number} master br")

    def lose_volume(self):
        """Kills the pod, and deletes it together with its volume claim."""
        self.is_lost = True
        self.process.kill()
        (claim,) = (
            v["persistentVolumeClaim"]["claimName"]
            for v in self.spec["volumes"]
            if "persistentVolumeClaim" in v
        )
        self.api.delete(f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/{claim}")
        self.api.delete(self.path)

    # -- Environment and volumes ----------------------------------------------

    def read_data(self, resource, name):
        status, body = self.api.request(
            "GET", f"/api/v1/namespaces/{self.namespace}/{resource}/{name}"
        )
        if status != 200:
            raise MissingObject(name)
        return {
            key: base64.b64decode(text).decode() if resource == "secrets" else text
            for key, text in body.get("data", {}).items()
        }

    def read_field(self, path):
        """Returns a field of the downward API."""
        if match := re.fullmatch(r"metadata\.(labels|annotations)\['(.*)'\]", path):
            return self.metadata[match[1]][match[2]]
        return {
            "metadata.name": self.name,
            "metadata.namespace": self.namespace,
            "spec.nodeName": self.spec["nodeName"],
            "status.podIP": self.ip,
        }[path]

    def resolve_variable(self, variable):
        if "valueFrom" not in variable:
            return variable.get("value", "")
        ((kind, source),) = variable["valueFrom"].items()
        if kind == "fieldRef":
            return self.read_field(source["fieldPath"])
        resource = {"secretKeyRef": "secrets", "configMapKeyRef": "configmaps"}[kind]
        return self.read_data(resource, source["name"])[source["key"]]

    def read_files(self, kind, source):
        """Returns {path: text} of a volume, or of one source of a projected volume."""
        if kind == "downwardAPI":
            return {i["path"]: self.read_field(i["fieldRef"]["fieldPath"]) for i in source["items"]}
        if kind == "serviceAccountToken" and "audience" in source:
            return {source["path"]: self.request_token(source["audience"])}
        # No controller publishes the API server's CA here, so create_volume() copies it.
        if kind not in ("secret", "configMap") or source.get("name") == "kube-root-ca.crt":
            return {}
        data = self.read_data(f"{kind.lower()}s", source.get("secretName") or source["name"])
        return {i["path"]: data[i["key"]] for i in source["items"]} if "items" in source else data

    def update_volumes(self):
        for volume in self.spec["volumes"]:
            ((kind, source),) = (item for item in volume.items() if item[0] != "name")
            for part in source["sources"] if kind == "projected" else [{kind: source}]:
                for path, text in self.read_files(*next(iter(part.items()))).items():
                    path = f"{self.folder}/{volume['name']}/{path}"
                    replace_file(path, text, source["defaultMode"])

    def create_volume(self, volume):
        """Returns the volume's folder on the host."""
        folder = f"{self.folder}/{volume['name']}"
        if claim := volume.get("persistentVolumeClaim"):
            folder = (
                f"{self.runner.folder}/"
                + self.api.get(
                    f"/api/v1/namespaces/{self.namespace}/persistentvolumeclaims/{claim['claimName']}"
                )["spec"]["volumeName"]
            )
        os.makedirs(folder, exist_ok=True)
        if volume["name"].startswith("kube-api-access"):
            write(
                folder,
                "token",
                self.api.service_account_token(self.namespace, self.spec["serviceAccountName"]),
            )
            shutil.copy(self.api.ca_file, f"{folder}/ca.crt")
        return folder

    def request_token(self, audience):
        """Returns a token that is bound to this pod. It outlasts a test, so it is not rotated."""
        if audience not in self.tokens:
            account = f"{self.namespace}/serviceaccounts/{self.spec['serviceAccountName']}"
            owner = {"apiVersion": "v1", "kind": "Pod", "name": self.name}
            body = {"spec": {"audiences": [audience], "boundObjectRef": owner}}
            status, answer = self.api.request("POST", f"/api/v1/namespaces/{account}/token", body)
            if status != 201:
                raise MissingObject(account)
            self.tokens[audience] = answer["status"]["token"]
        return self.tokens[audience]

    def prepare(self):
        """Waits for the pod's Secrets, and returns its volumes' folders. Returns None if the pod
        is deleted first.
        """
        while not self.terminating:
            with contextlib.suppress(MissingObject):
                self.update_volumes()
                self.env = {
                    **{name: text for name, text in os.environ.items() if "SAN_OPTIONS" in name},
                    "PATH": "/image",
                    "HOME": "/",
                    "KUBERNETES_SERVICE_HOST": "127.0.0.1",
                    "KUBERNETES_SERVICE_PORT": "443",
                    **{v["name"]: self.resolve_variable(v) for v in self.container.get("env", [])},
                }
                return {v["name"]: self.create_volume(v) for v in self.spec["volumes"]}
            time.sleep(2 * POLL_S)
        return None

    # -- Container ------------------------------------------------------------

    def set_up_sandbox(self, volumes):
        root = f"{self.folder}/root"
        write(root, "etc/nsswitch.conf", "hosts: files\n")
        os.symlink("dns/hosts", f"{root}/etc/hosts")
        for name in "bin", "sbin", "lib", "lib64":
            os.symlink(f"usr/{name}", f"{root}/{name}")
        mounts = [(path, path, False) for path in ("/usr", "/dev", "/proc")]
        mounts += [
            (f"{self.runner.folder}/dns", "/etc/dns", True),
            (f"{self.runner.folder}/image", "/image", True),
        ]
        mounts += [
            (volumes[mount["name"]], mount["mountPath"], mount.get("readOnly"))
            for mount in self.container["volumeMounts"]
        ]
        mounts.append((f"{SOURCE}/tests", f"{SOURCE}/tests", True))  # Sanitizer suppressions.
        self.runner.network.run(
            f"ip link add name pod{self.number} up master br type veth "
            f"peer name eth0 netns {self.sandbox.holder.pid}"
        )
        self.sandbox.run(
            "ip link set lo up",
            "ip link set eth0 up",
            f"ip address add {self.ip}/16 dev eth0",
            shlex.join(["mount", "--bind", root, root]),
            shlex.join(["cd", root]),
            *(
                shlex.join(
                    [
                        "mount",
                        "--mkdir",
                        "-o",
                        "bind,ro" if read_only else "rbind",
                        source,
                        root + target,
                    ]
                )
                for source, target, read_only in mounts
            ),
            "mkdir host",
            "pivot_root . host",
            "umount -n --lazy /host",
            "mount -n -o remount,bind,ro /",
        )

    def popen(self, argv, **options):
        """Starts a command in the container. It is killed when the calling thread ends."""
        user = self.spec["securityContext"]
        return subprocess.Popen(
            [
                *self.sandbox.enter,
                "unshare",
                f"--map-user={user['runAsUser']}",
                f"--map-group={user['runAsGroup']}",
                "setpriv",
                "--no-new-privs",
                "--pdeathsig=KILL",
                "env",
                "-i",
                *(f"{name}={text}" for name, text in self.env.items()),
                *argv,
            ],
            env=TOOLS_ENV,
            **{"stdin": subprocess.DEVNULL, **options},
        )

    def output(self, *argv):
        """Runs a command in the container, which must succeed, and returns its output."""
        process = self.popen(argv, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True)
        out, error = process.communicate(timeout=300)
        assert process.returncode == 0, f"{argv}: {out}{error}"
        return out

    def https_get(self, port, path, context=None, host=None, headers=None):
        """Returns (status, body) of a request from the node, or (0, error)."""
        port = {p["name"]: p["containerPort"] for p in self.container["ports"]}.get(port, port)
        try:
            with contextlib.closing(http.client.HTTPConnection(self.ip, port)) as connection:
                connection.sock = (context or ssl._create_unverified_context()).wrap_socket(
                    self.runner.network.connect((self.ip, port), 30), server_hostname=host
                )
                connection.request("GET", path, headers=headers or {})
                response = connection.getresponse()
                return response.status, response.read().decode()
        except (OSError, http.client.HTTPException) as error:
            return 0, str(error)

    def probes_pass(self):
        probes = [probe["httpGet"] for key, probe in self.container.items() if "Probe" in key]
        return all(
            probe["scheme"] == "HTTPS" and self.https_get(probe["port"], probe["path"])[0] == 200
            for probe in probes
        )

    def set_status(self, ready=False, code=None):
        self.ready, self.exit_status = ready, code
        if ready and not self.ready_at:
            self.ready_at = time.monotonic()
        state = (
            {"running": {}}
            if code is None
            else {"terminated": {"exitCode": code, "reason": "Error" if code else "Completed"}}
        )
        self.api.request(
            "PATCH",
            f"{self.path}/status",
            {
                "metadata": {"uid": self.uid},
                "status": {
                    "phase": {None: "Running", 0: "Succeeded"}.get(code, "Failed"),
                    "podIP": self.ip,
                    "conditions": [
                        {"type": "Ready", "status": str(ready), "lastTransitionTime": timestamp()}
                    ],
                    "containerStatuses": [
                        {
                            "name": self.container["name"],
                            "ready": ready,
                            "state": state,
                            "restartCount": self.restarts,
                        }
                    ],
                },
            },
            "application/strategic-merge-patch+json",
        )

    def wait(self, process, seconds, interrupted):
        end = time.monotonic() + seconds
        while process.poll() is None and time.monotonic() < end and not interrupted():
            time.sleep(0.1)

    def stop(self, process):
        grace_s = self.spec["terminationGracePeriodSeconds"]
        self.stopped_at = time.monotonic()
        process.terminate()
        self.wait(process, grace_s, lambda: self.runner.closing)
        process.kill()

    def run_container(self):
        """Runs the command until it exits or the pod is deleted, and returns its exit status."""
        argv = [
            re.sub(r"\$\((\w+)\)", lambda match: self.env.get(match[1], match[0]), word)
            for word in self.container["command"] + self.container.get("args", [])
        ]
        with open(self.log, "ab") as log:
            process = self.process = self.popen(argv, stdout=log, stderr=log)
        self.started_at = time.monotonic()
        while process.poll() is None and not self.terminating:
            ready = self.probes_pass()
            if ready != self.ready:
                self.set_status(ready)
            self.wait(process, 5 if ready else POLL_S, lambda: self.terminating)
            with contextlib.suppress(MissingObject):
                self.update_volumes()
        if process.poll() is None:
            self.stop(process)
        return process.wait() % 256

    def run(self):
        code = 1
        if volumes := self.prepare():
            self.sandbox = Namespace(self.runner.network)
            self.set_up_sandbox(volumes)
            api_server = Forwarder(
                self.sandbox.socket(),
                ("127.0.0.1", 443),
                lambda: socket.create_connection(("127.0.0.1", self.api.port)),
            )
            code = self.run_container()
            while self.spec["restartPolicy"] == "Always" and not (self.terminating or self.is_lost):
                self.restarts += 1
                self.set_status()
                time.sleep(min(self.restarts, 5))
                code = self.run_container()
            api_server.close()
            self.sandbox.close()
        self.set_status(code=code)


class PodRunner:
    """Stands in for the kubelet, the volume provisioner, DNS and kube-proxy."""

    def __init__(self, plane):
        self.plane, self.folder = plane, plane.file("pods")
        self.pods = {}  # All that ever ran, by UID.
        self.endpoints, self.forwarders = {}, {}
        self.numbers, self.closing = itertools.count(2), False
        write(self.folder, "dns/hosts", "")
        os.makedirs(f"{self.folder}/image")
        for name in PROGRAMS:
            shutil.copy(program(name), f"{self.folder}/image")
        for name in TOOLS:
            os.symlink(f"/usr/bin/{name}", f"{self.folder}/image/{name}")
        self.network = Namespace()
        self.network.run(
            "ip link add name br address 02:00:00:00:00:01 up type bridge",
            "ip address add 10.244.0.1/16 dev br",
            "ip link set lo up",
        )
        self.server = kubelet_api.serve(plane, self.find)
        self.serve_node(NODE)
        self.thread = spawn(self.run)

    def serve_node(self, path):
        self.plane.patch(path, {"metadata": {"labels": {"pod-runner": "true"}}})
        self.plane.patch(
            f"{path}/status",
            {
                "status": {
                    "addresses": [{"type": "InternalIP", "address": "127.0.0.1"}],
                    "daemonEndpoints": {"kubeletEndpoint": {"Port": self.server.server_port}},
                }
            },
        )

    def find(self, namespace, prefix):
        """Returns the newest pod whose name starts with `prefix`, or None."""
        return next(
            (
                pod
                for pod in reversed(list(self.pods.values()))
                if pod.namespace == namespace and pod.name.startswith(prefix)
            ),
            None,
        )

    def logs(self):
        return "".join(
            f"\n== {pod.namespace}/{pod.name} ready={pod.ready}\n{pod.log_text()[-1500:]}"
            for pod in list(self.pods.values())[-8:]
        )

    def list(self, path):
        return self.plane.get(path + SELECTOR)["items"]

    def bind_claims(self):
        for claim in self.list("/api/v1/persistentvolumeclaims"):
            metadata, spec = claim["metadata"], claim["spec"]
            if "volumeName" in spec:
                continue
            name = f"pvc-{metadata['uid']}"
            self.plane.create(
                {
                    "apiVersion": "v1",
                    "kind": "PersistentVolume",
                    "metadata": {"name": name},
                    "spec": {
                        "accessModes": spec["accessModes"],
                        "hostPath": {"path": f"/{name}"},
                        "capacity": spec["resources"]["requests"],
                    },
                }
            )
            path = "/api/v1/namespaces/{namespace}/persistentvolumeclaims/{name}".format(**metadata)
            self.plane.patch(
                path,
                {
                    "spec": {"volumeName": name},
                    "metadata": {"annotations": {"pv.kubernetes.io/bind-completed": "yes"}},
                },
            )
            self.plane.patch(f"{path}/status", {"status": {"phase": "Bound"}})

    def sync_pods(self):
        manifests = {pod["metadata"]["uid"]: pod for pod in self.list("/api/v1/pods")}
        for uid, manifest in manifests.items():
            if "nodeName" not in manifest["spec"]:
                self.bind_claims()
            elif uid not in self.pods:
                self.pods[uid] = Pod(self, manifest)
        for uid, pod in self.pods.items():
            pod.terminating = (
                uid not in manifests or "deletionTimestamp" in manifests[uid]["metadata"]
            )
            if pod.terminating and uid in manifests and not pod.thread.is_alive():
                self.plane.request(
                    "DELETE", pod.path, {"gracePeriodSeconds": 0, "preconditions": {"uid": uid}}
                )

    def connect_service(self, host, port):
        if host not in self.endpoints:
            raise ConnectionRefusedError
        return self.network.connect((self.endpoints[host], port))

    def sync_services(self):
        endpoints = {"localhost": "127.0.0.1"}
        for part in self.list("/apis/discovery.k8s.io/v1/endpointslices"):
            metadata = part["metadata"]
            host = f"{metadata['labels']['kubernetes.io/service-name']}.{metadata['namespace']}.svc"
            for endpoint in part["endpoints"] or []:
                if endpoint["conditions"]["ready"]:
                    (endpoints[host],) = endpoint["addresses"]
                    if "hostname" in endpoint:
                        endpoints[f"{endpoint['hostname']}.{host}"] = endpoints[host]
        if endpoints == self.endpoints:
            return
        self.endpoints = endpoints
        replace_file(
            f"{self.folder}/dns/hosts", "".join(f"{ip} {host}\n" for host, ip in endpoints.items())
        )
        for service in self.list("/api/v1/services"):
            host = "{name}.{namespace}.svc".format(**service["metadata"])
            for port in service["spec"]["ports"]:
                address = service["spec"]["clusterIP"], port["port"]
                if address[0] != "None" and address not in self.forwarders:
                    self.forwarders[address] = Forwarder(
                        socket.socket(),
                        address,
                        functools.partial(self.connect_service, host, port["targetPort"]),
                    )

    def run(self):
        while not self.closing:
            try:
                self.sync_pods()
                self.sync_services()
            except (AssertionError, OSError) as error:  # The next round tries again.
                print(f"pod runner: {error}", file=sys.stderr)
            time.sleep(POLL_S)

    def close(self):
        self.closing = True
        self.thread.join()
        for pod in self.pods.values():
            pod.terminating = True
        for pod in self.pods.values():
            pod.thread.join()
        for forwarder in self.forwarders.values():
            forwarder.close()
        self.server.shutdown()
        self.network.close()


def main(folder):
    os.mkdir(folder, 0o700)
    signal.signal(signal.SIGTERM, lambda *_: sys.exit())
    with contextlib.suppress(KeyboardInterrupt), contextlib.closing(
        control_plane.ControlPlane(folder)
    ) as plane, contextlib.closing(PodRunner(plane.start(controllers=CONTROLLERS))):
        tools = os.path.dirname(control_plane.find_program("helm"))
        print(
            f"export KUBECONFIG={plane.env['KUBECONFIG']} PATH={BUILD}:{tools}:$PATH\n"
            f"helm install regent {SOURCE}/deploy/helm/regent -n regent --create-namespace\n"
            "# This makes the pods with the label app=web in the namespace shop use 3 cores:\n"
            f"curl --cacert {plane.ca_file} -X PATCH {plane.metrics_server.url}/shop "
            """-d '{"cpu": {"web": 3}}'""",
            flush=True,
        )
        while True:
            time.sleep(60)


if __name__ == "__main__":
    main(sys.argv[1])
