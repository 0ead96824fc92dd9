"""A real Docker Engine with Compose, for a script that has called namespaces.enter().

`contrib/peers docker docker_engine` installs it. There is no registry: the only image can just
sleep, and a container gets its programs by mounting the machine's /usr read-only.
"""
import http.client
import json
import os
import re
import socket
import sys
import tarfile
import tempfile

from harness import namespaces, peers
from harness.fleet import Process, wait_until, write
from harness.namespaces import run
from harness.plugin_helpers import PACKAGE

IMAGE = "localhost/base:1"
SOCKET = "/run/docker.sock"
CONTAINERD_SOCKET = "/run/containerd/containerd.sock"
CNI_FOLDER = "/run/cni-networks"
CONTAINERS_CPU_WEIGHT = 2  # By default, all containers together have the weight of one process.

# The plugin `opt` would create /opt/containerd. The plugin `cri` serves kubelet.py.
CONTAINERD_CONFIG = f"""version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "{IMAGE}"
disable_apparmor = true
restrict_oom_score_adj = true
cni = {{bin_dir = "/usr/lib/cni", conf_dir = "{CNI_FOLDER}"}}
"""


class DockerEngine:
    """containerd and dockerd, which log to `log_folder` and end with the namespaces."""

    def __init__(self, log_folder):
        assert namespaces.INSIDE in os.environ, "an engine would change the machine's firewall"
        self.folder, self.log_folder = tempfile.mkdtemp(prefix="engine-"), log_folder

    def spawn(self, name, *args):
        return Process(name, [name, *args], f"{self.log_folder}/{name}.log").start()

    def start(self):
        """Starts the engine, and points the environment of this process at it."""
        os.environ.update(DOCKER_HOST=f"unix://{SOCKET}", DOCKER_CONFIG=self.folder)
        os.mkdir(f"{self.folder}/cli-plugins")
        os.symlink(
            f"{peers.peer('compose')}/bin/docker-compose",
            f"{self.folder}/cli-plugins/docker-compose",
        )
        namespaces.mount_tmpfs("/etc/docker")
        namespaces.create_cgroup("docker", CONTAINERS_CPU_WEIGHT)
        config = write(self.folder, "containerd.toml", CONTAINERD_CONFIG)
        containerd = self.spawn("containerd", "--config", config)
        wait_until(lambda: os.path.exists(CONTAINERD_SOCKET), 60, containerd.log_text)
        dockerd = self.spawn("dockerd", "--containerd", CONTAINERD_SOCKET)
        wait_until(lambda: "API listen on" in dockerd.log_text(), 60, dockerd.log_text)
        self.import_image()
        return self

    def import_image(self):
        """Creates IMAGE from `sleep` and its libraries, with the links of a merged /usr."""
        path = f"{self.folder}/image.tar"
        libraries = re.findall(r"(/\S+) \(0x", run("ldd", "/bin/sleep"))
        with tarfile.open(path, "w") as tar:
            for entry in filter(os.path.exists, ("/bin", "/sbin", "/lib", "/lib64", "/tmp")):
                tar.add(entry, recursive=False)
            for file in "/bin/sleep", *libraries:
                tar.add(os.path.realpath(file), "/usr" + file.removeprefix("/usr"))
        run("docker", "import", "--change", 'CMD ["/bin/sleep", "infinity"]', path, IMAGE)

    def get(self, path):
        """Returns a response of the Engine API. It is much cheaper than running `docker`."""
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(SOCKET)
            connection.request("GET", path)
            return json.load(connection.getresponse())

    def plugin_program(self):
        """Returns the path of a program that runs the Docker plugin of this source tree."""
        path = write(
            self.folder,
            "regent-plugin-docker",
            f"#!{sys.executable} -B\nimport sys\n"
            f"sys.path[:0] = {[PACKAGE, peers.peer('python-docker')]}\n"
            "from regent_plugins.docker import main\nmain()\n",
        )
        os.chmod(path, 0o755)
        return path
