"""A real Docker Engine with Compose, for a script that has called namespaces.enter().

`contrib/peers docker docker_engine` installs it. There is no registry: the only image can just
sleep, and a container gets its programs by mounting the machine's /usr or PYTHON_HOME read-only.

A pytest test stays outside of the namespaces, and uses isolated_engine(). For the containerd image
store, that also needs `contrib/peers dockerd`.
"""
import contextlib
import glob
import http.client
import json
import os
import re
import shutil
import socket
import subprocess
import sys
import sysconfig
import tarfile
import tempfile

import pytest
from harness import namespaces, peers
from harness.fleet import Process, wait_until, write
from harness.namespaces import run
from harness.plugin_helpers import PACKAGE

IMAGE = "localhost/base:1"
SHELL_IMAGE = "localhost/shell:1"  # Only isolated_engine() has it.
SLEEP_COMMAND = 'CMD ["/bin/sleep", "infinity"]'
SOCKET = "/run/docker.sock"
# The interpreter of the tests, outside of their virtual environment. It may find its libraries by
# absolute paths, so a container has it at the same path.
PYTHON, PYTHON_HOME = os.path.realpath(sys.executable), os.path.realpath(sys.base_prefix)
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


def link_compose(config_folder):
    """Makes `docker compose` work with that folder as DOCKER_CONFIG."""
    os.mkdir(f"{config_folder}/cli-plugins")
    program = f"{peers.peer('compose')}/bin/docker-compose"
    os.symlink(program, f"{config_folder}/cli-plugins/docker-compose")


class DockerEngine:
    """containerd and dockerd, which log to `log_folder` and end with the namespaces."""

    def __init__(self, log_folder):
        assert namespaces.INSIDE in os.environ, "an engine would change the machine's firewall"
        self.folder, self.log_folder = tempfile.mkdtemp(prefix="engine-"), log_folder

    def spawn(self, name, *args):
        return Process(name, [name, *args], f"{self.log_folder}/{name}.log").start()

    def start(self, *flags):
        """Starts dockerd with further flags, and points the environment of this process at it."""
        os.environ.update(DOCKER_HOST=f"unix://{SOCKET}", DOCKER_CONFIG=self.folder)
        os.environ["XDG_STATE_HOME"] = self.folder  # The plugin keeps its files there.
        link_compose(self.folder)
        namespaces.mount_tmpfs("/etc/docker")
        namespaces.create_cgroup("docker", CONTAINERS_CPU_WEIGHT)
        config = write(self.folder, "containerd.toml", CONTAINERD_CONFIG)
        containerd = self.spawn("containerd", "--config", config)
        wait_until(lambda: os.path.exists(CONTAINERD_SOCKET), 60, containerd.log_text)
        dockerd = self.spawn("dockerd", "--containerd", CONTAINERD_SOCKET, *flags)
        wait_until(lambda: "API listen on" in dockerd.log_text(), 60, dockerd.log_text)
        self.import_image()
        return self

    @staticmethod
    def import_image(
        name=IMAGE, programs=(), files=(), changes=(SLEEP_COMMAND,), folders=(), has_python=False
    ):
        """Creates an image from programs of this machine, with the links of a merged /usr.

        `files` maps further paths to their text, and `changes` has Dockerfile instructions. `folders`
        maps paths to folders of this machine, whose shared objects also get their libraries.
        `has_python` adds PYTHON and its standard library, with the link /usr/local/bin/python3.
        """
        programs = map(shutil.which, ("sleep", *programs))
        programs = {f"/usr/bin/{os.path.basename(file)}": file for file in programs}
        folders = dict(folders)
        if has_python:
            library = os.path.realpath(sysconfig.get_path("stdlib"))
            programs[PYTHON], folders[library] = PYTHON, library
        modules = [so for each in folders.values() for so in glob.glob(f"{each}/*/*.so")]
        libraries = re.findall(r"(/\S+) \(0x", run("ldd", *programs.values(), *modules))
        with tempfile.TemporaryDirectory() as scratch:
            tar = tarfile.open(path := f"{scratch}/image.tar", "w")
            # The cache finds libraries outside of /usr/lib, such as the runtime of a newer GCC.
            entries = "/bin", "/sbin", "/lib", "/lib64", "/tmp", "/etc/ld.so.cache"
            for entry in filter(os.path.exists, entries):
                tar.add(entry, recursive=False)
            for target, file in programs.items():
                tar.add(os.path.realpath(file), target)
            for file in set(map(os.path.normpath, libraries)):
                tar.add(os.path.realpath(file), re.sub("^/lib", "/usr/lib", file))
            if has_python:
                os.symlink(PYTHON, link := f"{scratch}/python3")
                tar.add(link, "/usr/local/bin/python3")
            for file, text in dict(files).items():
                tar.add(write(scratch, "file", text), file)
            for target, folder in folders.items():
                tar.add(folder, target)
            tar.close()
            run("docker", "import", *(f"--change={each}" for each in changes), path, name)

    def request(self, method, path):
        """Returns a response of the Engine API. It is much cheaper than running `docker`."""
        connection = http.client.HTTPConnection("localhost")
        with socket.socket(socket.AF_UNIX) as connection.sock:
            connection.sock.connect(SOCKET)
            connection.request(method, path)
            return connection.getresponse().read()

    def get(self, path):
        return json.loads(self.request("GET", path))

    def plugin_program(self):
        """Returns the path of a program that runs the Docker plugin of this source tree."""
        path = write(
            self.folder,
            "bin/regent-plugin-docker",  # Without bin/, this is the plugin's folder of records.
            f"#!{sys.executable} -B\nimport sys\n"
            f"sys.path[:0] = {[PACKAGE, peers.peer('python-docker')]}\n"
            "from regent_plugins.docker import main\nmain()\n",
        )
        os.chmod(path, 0o755)
        return path


def skip_unless_supported():
    """Skips a test if this machine cannot run an engine."""
    peers.peer("compose")
    peers.peer("python-docker")
    if not shutil.which("dockerd", path=os.environ["PATH"] + ":/usr/sbin"):
        pytest.skip("docker_engine is not installed; run contrib/peers")
    if subprocess.run(["unshare", "--net", "true"], capture_output=True, check=False).returncode:
        pytest.skip("cannot create network namespaces")
    if not os.path.exists("/sys/fs/cgroup/cpuset"):
        pytest.skip("the engine of the tests needs cgroup v1")


@contextlib.contextmanager
def isolated_engine(cpu_weight=1, store="classic"):
    """Runs an engine in its own namespaces, and yields the environment of a client.

    The engine and its containers together have the CPU weight of `cpu_weight` processes. With
    the image `store` "containerd", it is the engine of the peer dockerd, and can use BuildKit.
    """
    skip_unless_supported()
    newest = peers.peer("dockerd") if store == "containerd" else ""
    # The path of a socket must be short.
    with tempfile.TemporaryDirectory() as folder, subprocess.Popen(
        [sys.executable, __file__, folder, str(cpu_weight), newest],
        stdin=subprocess.PIPE,
        stdout=subprocess.PIPE,
    ) as process:
        assert process.stdout.readline(), "the engine did not start"
        link_compose(folder)
        if newest:
            buildx = "cli-plugins/docker-buildx"
            os.symlink(f"{newest}/libexec/docker/{buildx}", f"{folder}/{buildx}")
        host = f"unix://{folder}/docker.sock"
        yield {"DOCKER_HOST": host, "DOCKER_CONFIG": folder, "XDG_STATE_HOME": folder}


def serve(folder, cpu_weight, newest):
    """Runs the engine of isolated_engine() until the end of the input."""
    namespaces.enter(cpu_weight)
    flags = [f"--host=unix://{SOCKET}", f"--host=unix://{folder}/docker.sock"]
    if newest:
        os.environ["PATH"] = f"{newest}/sbin:{newest}/bin:{os.environ['PATH']}"
        flags.append("--feature=containerd-snapshotter=true")  # This is the default of Engine 29.
    engine = DockerEngine(folder).start(*flags)
    engine.import_image(SHELL_IMAGE, ["sh", "cat", "ln", "rm", "touch", "truncate"])
    print("ready", flush=True)
    sys.stdin.read()


if __name__ == "__main__":
    serve(sys.argv[1], int(sys.argv[2]), sys.argv[3])
