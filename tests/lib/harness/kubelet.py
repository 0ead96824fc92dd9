"""A Kubernetes cluster of one real node, with the kubelet and optionally metrics-server.

`contrib/peers kubernetes kubelet metrics_server` installs it. Pods run on the containerd of a
started DockerEngine, from its image. There is no kube-proxy or DNS: use the pods' addresses.
"""
import json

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
    "cgroupDriver": "cgroupfs",
    "cgroupRoot": "/pods",
    "protectKernelDefaults": True,
    "oomScoreAdj": 0,
    "failSwapOn": False,
    "imageGCHighThresholdPercent": 100,
    "evictionHard": {"memory.available": "10Mi"},
    "volumePluginDir": "/var/lib/kubelet/volume-plugins",
}


class KubeletCluster(ControlPlane):
    """A control plane whose node runs real pods."""

    def start_node(self):
        run("ip", "link", "add", "node0", "up", "type", "bridge")
        run("ip", "address", "add", f"{NODE_ADDRESS}/24", "dev", "node0")
        run("ip", "route", "add", "default", "dev", "node0")
        write(CNI_FOLDER, "pods.conf", json.dumps(POD_NETWORK))
        for name, value in KERNEL_SETTINGS.items():
            run("mount", "--bind", write(self.folder, name, value), f"/proc/sys/{name}")
        namespaces.create_cgroup("pods", PODS_CPU_WEIGHT)
        run("docker", "save", "--output", self.file("image.tar"), IMAGE)
        run("ctr", "--namespace=k8s.io", "images", "import", self.file("image.tar"))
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

    def start_metrics_server(self):
        self.spawn(
            "metrics-server",
            peers.peer("metrics_server"),
            *(
                f"--{purpose}kubeconfig={self.env['KUBECONFIG']}"
                for purpose in ("", "authentication-", "authorization-")
            ),
            "--bind-address=127.0.0.1",
            f"--secure-port={self.metrics_server.port}",
            f"--tls-cert-file={self.ca_file}",
            f"--tls-private-key-file={self.file('server.key')}",
            "--kubelet-insecure-tls",
            "--kubelet-preferred-address-types=InternalIP",
            "--metric-resolution=15s",  # as in its published manifests
        )
        self.register_metrics_apis({"metrics.k8s.io": "v1beta1"})
