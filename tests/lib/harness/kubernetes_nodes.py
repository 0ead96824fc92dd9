"""A Kubernetes cluster of several real nodes, for a script that has called namespaces.enter().

    cluster = MultiNodeCluster(folder, log_folder, images=["localhost/app:1"]).start()
    cluster.nodes["node-2"].kill()

The control plane and CoreDNS run in the script's network namespace, on a bridge. Each node has its
own namespaces, containerd, kubelet and kube-proxy. The images come from a started DockerEngine.
`contrib/peers kubernetes kubelet coredns` installs the programs.

Nothing enforces NetworkPolicies, and a volume moves between nodes without the delay of a detach.
"""
import glob
import json
import os
import shutil
import tempfile

from harness import namespaces, peers
from harness.control_plane import ControlPlane, find_program
from harness.docker_engine import CNI_FOLDER, CONTAINERD_CONFIG, IMAGE, DockerEngine
from harness.fleet import program, wait_until, write
from harness.kubelet import KERNEL_SETTINGS, KUBELET_CONFIG, POD_NETWORK, PODS_CPU_WEIGHT
from harness.namespaces import run

GATEWAY = "10.99.0.1"  # The bridge, at which nodes and pods reach the API server and DNS.
# A test can use a ReplicationController as a workload without pods.
CONTROLLERS = "*,-replicationcontroller"
PROGRAMS = "regent", "regentd", "regent-agent"

BOOT_SCRIPT = """set -e
cd {folder}
hostname {name}
mkdir -p lib log
mount -t tmpfs none /run
mount --bind lib /var/lib
mount --bind log /var/log
for setting in {settings}; do mount --bind $setting /proc/sys/$setting; done
mount --make-rshared /
install -D pods.conf {cni_folder}/pods.conf

until ip link set eth0 up; do sleep 0.2; done
ip link set lo up
ip address add {address}/24 dev eth0
ip route add default via {gateway}

containerd --config containerd.toml &
until ctr version; do sleep 1; done
ctr --namespace k8s.io images import ../images.tar
# With these zeros, kube-proxy changes no setting of the machine.
{kube_proxy} --kubeconfig ../node-kubeconfig --cluster-cidr 10.98.0.0/16 --oom-score-adj 0 \\
    --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 \\
    --conntrack-tcp-timeout-close-wait 0 &
{kubelet} --kubeconfig ../node-kubeconfig --config kubelet.json --node-ip {address}
"""

COREFILE = """cluster.local {
    bind %(address)s
    kubernetes {
        kubeconfig %(kubeconfig)s
    }
    %(cache)s
}
. {
    bind %(address)s
    template ANY ANY {
        rcode NXDOMAIN
    }
}
"""


def ip(command):
    run("ip", *command.split())


def import_regent_image(name):
    """Creates an image that stands for that of deploy/Dockerfile, from the programs in $builddir."""
    with tempfile.TemporaryDirectory() as folder:
        for each in PROGRAMS:
            run("strip", "-o", f"{folder}/{each}", program(each))
        DockerEngine.import_image(name, ["sh", *(f"{folder}/{each}" for each in PROGRAMS)])


def import_envoy_image(name):
    with tempfile.TemporaryDirectory() as folder:
        os.symlink(peers.peer("envoy"), f"{folder}/envoy")
        DockerEngine.import_image(name, [f"{folder}/envoy"])


def is_ready(manifest):
    """Returns true if a node or a pod has the condition Ready, and is not being deleted."""
    conditions = {c["type"]: c["status"] for c in manifest["status"].get("conditions", ())}
    return conditions.get("Ready") == "True" and "deletionTimestamp" not in manifest["metadata"]


class Node:
    """Node N has the address 10.99.0.1N, and its pods are in 10.98.N.0/24. Its /var/lib and
    /var/log are the folders lib and log in `folder`.
    """

    def __init__(self, cluster, number):
        self.cluster, self.name, self.is_up = cluster, f"node-{number}", False
        self.address, self.mac = f"10.99.0.1{number}", f"02:00:00:00:00:0{number}"
        self.folder, subnet = cluster.file(self.name), f"10.98.{number}.0/24"
        namespaces.create_cgroup(self.name, PODS_CPU_WEIGHT)
        ip(f"route add {subnet} via {self.address}")
        # With a permanent neighbor, a dead node is silent, as in a cloud, instead of unreachable.
        ip(f"neighbor add {self.address} lladdr {self.mac} dev lan nud permanent")
        network = {"hairpinMode": True, "ipam": {"type": "host-local", "subnet": subnet}}
        kubelet = {
            "address": self.address,
            "cgroupRoot": f"/{self.name}",
            "clusterDNS": [GATEWAY],
            "resolvConf": "",
        }
        files = {
            **KERNEL_SETTINGS,
            "containerd.toml": CONTAINERD_CONFIG,
            "pods.conf": json.dumps(POD_NETWORK | network),
            "kubelet.json": json.dumps(KUBELET_CONFIG | kubelet),
            "boot.sh": BOOT_SCRIPT.format(
                folder=self.folder,
                name=self.name,
                address=self.address,
                gateway=GATEWAY,
                settings=" ".join(KERNEL_SETTINGS),
                cni_folder=CNI_FOLDER,
                kube_proxy=find_program("kube-proxy"),
                kubelet=f"{peers.peer('kubelet')}/bin/kubelet",
            ),
        }
        for name, text in files.items():
            write(self.folder, name, text)

    def boot(self):
        command = "unshare --net --mount --uts --ipc --pid --fork --kill-child --mount-proc tini sh"
        self.cluster.spawn(self.name, *command.split(), f"{self.folder}/boot.sh")
        pid = self.cluster.processes[self.name].process.pid
        own = os.readlink("/proc/self/ns/net")
        wait_until(lambda: os.readlink(f"/proc/{pid}/ns/net") != own, 30, "the node's namespaces")
        ip(f"link add {self.name} up master lan type veth peer eth0 address {self.mac} netns {pid}")
        self.is_up = True

    def kill(self):
        """Cuts the power. The link goes first, or the kernel would close the connections."""
        self.is_up = False
        ip(f"link delete {self.name}")
        self.cluster.processes[self.name].kill()

    def takes_pods(self):
        status, node = self.cluster.request("GET", f"/api/v1/nodes/{self.name}")
        return status == 200 and is_ready(node) and not node["spec"].get("taints")


class MultiNodeCluster(ControlPlane):
    """A control plane with CoreDNS, and the `nodes`, by default node-1 to node-3."""

    BIND_ADDRESS, ADDRESS_FOR_PODS = "0.0.0.0", "10.96.0.1"  # The network is private.
    API_SERVER_FLAGS = [
        f"--advertise-address={GATEWAY}",
        "--service-cluster-ip-range=10.96.0.0/16",
        "--kubelet-preferred-address-types=InternalIP",
    ]

    def __init__(self, folder, log_folder, images, node_count=3, caches_dns=True):
        """Without `caches_dns`, CoreDNS lists a new pod at once, as it does under kubeadm."""
        super().__init__(folder, log_folder)
        self.images, self.node_count, self.nodes = images, node_count, {}
        self.caches_dns = caches_dns

    def start(self):
        ip("link add lan address 02:00:00:00:01:00 up type bridge")
        ip(f"address add {GATEWAY}/24 dev lan")
        # Traffic between the nodes' pods passes this namespace, where Docker would drop it.
        run("iptables", "--policy", "FORWARD", "ACCEPT")
        for device in "all", "lan":
            write(f"/proc/sys/net/ipv4/conf/{device}", "send_redirects", "0")
        super().start(
            f"--root-ca-file={self.ca_file}",
            f"--flex-volume-plugin-dir={self.file('volume-plugins')}",
            controllers=CONTROLLERS,
        )
        corefile = COREFILE % {
            "address": GATEWAY,
            "kubeconfig": self.env["KUBECONFIG"],
            "cache": "cache 30" if self.caches_dns else "",
        }
        coredns = f"{peers.peer('coredns')}/bin/coredns"
        self.spawn("coredns", coredns, "-conf", write(self.folder, "Corefile", corefile))
        for name, node in self.nodes.items():
            wait_until(node.takes_pods, 240, lambda: self.processes[name].log_text()[-3000:])
        return self

    def start_node(self):
        run("docker", "save", "--output", self.file("images.tar"), IMAGE, *self.images)
        kubeconfig = shutil.copy(self.env["KUBECONFIG"], self.file("node-kubeconfig"))
        self.kubectl(
            *f"config set-cluster test --kubeconfig={kubeconfig}".split(),
            f"--server=https://{GATEWAY}:{self.port}",
            "--tls-server-name=localhost",
        )
        for number in range(1, self.node_count + 1):
            node = Node(self, number)
            self.nodes[node.name] = node
            node.boot()

    def add_volume(self, name):
        """Creates a PersistentVolume that follows its pod to any node, as a network disk does."""
        os.makedirs(path := self.file(f"volumes/{name}"))
        any_node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "Exists"}]}
        spec = {
            "capacity": {"storage": "10Gi"},
            "accessModes": ["ReadWriteOnce"],
            "local": {"path": path},
            "nodeAffinity": {"required": {"nodeSelectorTerms": [any_node]}},
        }
        self.call("POST", "/api/v1/persistentvolumes", {"metadata": {"name": name}, "spec": spec})

    def link_admin_socket(self):
        """Returns a path to the admin socket of the chart's first controller."""
        pod = self.get("/api/v1/namespaces/regent/pods/regent-controller-1")
        folder = f"{self.nodes[pod['spec']['nodeName']].folder}/lib/kubelet/pods"
        volumes = f"{folder}/{pod['metadata']['uid']}/volumes/kubernetes.io~empty-dir"
        os.symlink(f"{volumes}/run/admin.sock", link := "/run/admin.sock")
        return link  # The real path is too long for a socket.

    def save_pod_logs(self, namespace):
        """Copies the logs of the namespace's current pods to the log folder."""
        for log in glob.glob(f"{self.folder}/node-*/log/pods/{namespace}_*/*/*.log"):
            shutil.copyfile(log, f"{self.log_folder}/{log.split('/')[-3].split('_')[1]}.log")
