"""A Kubernetes cluster of one real node, with the kubelet and optionally metrics-server.

`contrib/peers kubernetes kubelet metrics_server` installs it. Pods run on the containerd of a
started DockerEngine, from its image. There is no kube-proxy: use the pods' addresses, or their
names in a headless Service after start_dns().
"""
import json
import socket
import struct
import threading

from harness import namespaces, peers
from harness.control_plane import ControlPlane
from harness.docker_engine import CNI_FOLDER, CONTAINERD_SOCKET, IMAGE
from harness.fleet import wait_until, write
from harness.namespaces import run

NODE_ADDRESS = "10.99.0.1"
PODS_CPU_WEIGHT = 8
POD_NETWORK = {
    "cniVersion": "0.4.0",
    "name": "pods",
    "type": "bridge",
    "isDefaultGateway": True,
    "ipam": {"type": "host-local", "subnet": "10.98.0.0/16"},
}
# The kubelet requires these values of the whole machine. It gets private files that have them.
KERNEL_SETTINGS = {"vm/overcommit_memory": "1", "kernel/panic": "10", "kernel/panic_on_oops": "1"}
KUBELET_CONFIG = {
    "apiVersion": "kubelet.config.k8s.io/v1beta1",
    "kind": "KubeletConfiguration",
    "address": NODE_ADDRESS,
    "authentication": {"anonymous": {"enabled": True}, "webhook": {"enabled": False}},
    "authorization": {"mode": "AlwaysAllow"},
    "containerRuntimeEndpoint": f"unix://{CONTAINERD_SOCKET}",
    "clusterDNS": [NODE_ADDRESS],
    "clusterDomain": "cluster.local",
    "cgroupDriver": "cgroupfs",
    "cgroupRoot": "/pods",
    "protectKernelDefaults": True,
    "makeIPTablesUtilChains": False,  # They are for kube-proxy, and turn on connection tracking.
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "10Mi"},
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
}


def dns_records(endpoint_slice):
    """Returns (name, address) for a Service and for each of its pods that has a host name."""
    metadata = endpoint_slice["metadata"]
    service = metadata["labels"]["kubernetes.io/service-name"]
    domain = f"{service}.{metadata['namespace']}.svc.cluster.local"
    return [
        (name, endpoint["addresses"][0])
        for endpoint in endpoint_slice["endpoints"] or []
        if endpoint["conditions"]["ready"]
        for name in (domain, f"{endpoint.get('hostname')}.{domain}")
    ]


def dns_response(query, records):
    """Answers a query with A records (RFC 1035, section 4.1)."""
    labels, end = [], 12
    while length := query[end]:
        labels.append(query[end + 1 : end + 1 + length].decode())
        end += 1 + length
    addresses = [address for name, address in records if name == ".".join(labels)]
    flags = 0x8580 if addresses else 0x8583  # NOERROR or NXDOMAIN
    answers = [
        struct.pack("!HHHIH", 0xC00C, 1, 1, 5, 4) + socket.inet_aton(address)
        for address in addresses
        if query[end + 1 : end + 3] == b"\0\1"
    ]
    header = query[:2] + struct.pack("!5H", flags, 1, len(answers), 0, 0)
    return header + query[12 : end + 5] + b"".join(answers)


class KubeletCluster(ControlPlane):
    """A control plane whose node runs real pods."""

    BIND_ADDRESS, ADDRESS_FOR_PODS = "0.0.0.0", NODE_ADDRESS  # The network is private.

    def start_node(self):
        run("ip", "link", "add", "node0", "up", "type", "bridge")
        run("ip", "address", "add", f"{NODE_ADDRESS}/24", "dev", "node0")
        run("ip", "route", "add", "default", "dev", "node0")
        run("iptables", "--policy", "FORWARD", "ACCEPT")  # Docker would drop traffic between pods.
        write(CNI_FOLDER, "pods.conf", json.dumps(POD_NETWORK))
        for name, value in KERNEL_SETTINGS.items():
            run("mount", "--bind", write(self.folder, name, value), f"/proc/sys/{name}")
        namespaces.create_cgroup("pods", PODS_CPU_WEIGHT)
        self.load_image(IMAGE)
        self.spawn(
            "kubelet",
            f"{peers.peer('kubelet')}/bin/kubelet",
            "--config=" + write(self.folder, "kubelet.json", json.dumps(KUBELET_CONFIG)),
            f"--kubeconfig={self.env['KUBECONFIG']}",
            "--hostname-override=node-1",
            f"--node-ip={NODE_ADDRESS}",
        )
        node = "/api/v1/nodes/node-1"
        wait_until(
            lambda: '"KubeletReady"' in json.dumps(self.request("GET", node)),
            120,
            lambda: self.processes["kubelet"].log_text()[-3000:],
        )
        self.patch(node, {"spec": {"taints": None}})  # No node controller runs.

    def load_image(self, name):
        """Makes an image of the Docker Engine available to pods."""
        run("docker", "save", "--output", self.file("image.tar"), name)
        run("ctr", "--namespace=k8s.io", "images", "import", self.file("image.tar"))

    def start_dns(self):
        """Stands in for CoreDNS. It needs the controller `endpointslice`."""
        server = socket.socket(type=socket.SOCK_DGRAM)
        server.bind((NODE_ADDRESS, 53))
        records = {}  # {EndpointSlice: [(name, address)]}

        def follow():
            while True:
                for event, part in self.watch("/apis/discovery.k8s.io/v1/endpointslices"):
                    if event != "ERROR":
                        is_deleted = event == "DELETED"
                        records[part["metadata"]["uid"]] = [] if is_deleted else dns_records(part)

        def serve():
            while True:
                query, client = server.recvfrom(512)
                server.sendto(dns_response(query, sum(list(records.values()), [])), client)

        for target in follow, serve:
            threading.Thread(target=target, daemon=True).start()
