"""Tests the programs with their default addresses on hosts that have only one IP version.

Each host is a network namespace with its own /etc/hosts and no name server.
"""
import contextlib
import os
import subprocess
import sys

import pytest
from harness import SOURCE
from harness.fleet import SLOW, Process, program, wait_until, write

IPV6, IPV4 = "2001:db8::%d", "192.0.2.%d"
UNSHARE = ["unshare", "--map-root-user", "--net", "--mount"]


class Host:
    def __init__(self, stack, folder, parent=None):
        self.stack, self.folder = stack, folder
        unshare = [*parent.enter, "unshare", "--net"] if parent else UNSHARE
        holder = subprocess.Popen(
            [*unshare, "sh", "-c", "echo; exec cat"], stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        stack.enter_context(holder).stdout.readline()
        self.pid = holder.pid
        self.enter = ["nsenter", f"--target={self.pid}", "-U", "-n", "-m", "--preserve-credentials"]
        self.check("ip", "link", "set", "lo", "up")

    def run(self, *args):
        return subprocess.run(
            [*self.enter, *args], capture_output=True, text=True, timeout=60 * SLOW
        )

    def check(self, *args):
        result = self.run(*args)
        assert result.returncode == 0, result
        return result.stdout

    def configure(self, device, address):
        self.check("ip", "link", "set", device, "addrgenmode", "none")  # No link-local address.
        prefix = [f"{address}/64", "nodad"] if ":" in address else [f"{address}/24"]
        self.check("ip", "address", "add", *prefix, "dev", device)
        self.check("ip", "link", "set", device, "up")

    def start(self, name, *args):
        log = self.folder / f"{name}-{self.pid}.log"
        process = Process(name, [*self.enter, program(name), *args], str(log))
        process.env = {"TMPDIR": str(self.folder)}
        self.stack.callback(lambda: print(log.read_text()))
        self.stack.callback(process.start().kill)
        return log

    def start_agent(self, *args):
        return self.start(
            "regent-agent", "--id=n1", "--region=eu", f"--data-dir={self.folder}/n1", *args
        )

    def wait_output(self, text, *args):
        wait_until(lambda: text in self.run(*args).stdout, 60, f"{args} prints {text}")


@pytest.fixture
def make_hosts(tmp_path_factory):
    """Returns a function that makes the two connected hosts host1.example and host2.example."""
    if subprocess.run([*UNSHARE, "ip", "link", "add", "type", "veth"]).returncode != 0:
        pytest.skip("network namespaces are not available")
    folder = tmp_path_factory.mktemp("ip")

    def make(address):
        first = Host(stack, folder)
        second = Host(stack, folder, first)
        names = "".join(f"{address % n} host{n}.example\n" for n in (1, 2))
        first.check("mount", "--bind", write(str(folder), "hosts", names), "/etc/hosts")
        first.check(*f"ip link add eth1 type veth peer name eth2 netns {second.pid}".split())
        first.configure("eth1", address % 1)
        second.configure("eth2", address % 2)
        return first, second

    with contextlib.ExitStack() as stack:
        yield make


@pytest.mark.parametrize("has_ipv4_loopback", [True, False])
def test_defaults_work_with_only_ipv6(make_hosts, has_ipv4_loopback):
    host, _ = make_hosts(IPV6)
    env = ["env", "PYTHONPATH=" + os.path.join(SOURCE, "contrib/clients/python")]
    if not has_ipv4_loopback:
        host.check("ip", "address", "delete", "127.0.0.1/8", "dev", "lo")
        env.append("REGENT_AGENT_URL=http://[::1]:7420")
    regent = ["env", f"REGENT_SOCKET={host.folder}/admin.sock", program("regent")]
    host.start("regentd", "--dev", f"--admin-socket={host.folder}/admin.sock")
    host.start_agent("--controllers=localhost")
    host.wait_output("n1", *regent, "cluster", "agent", "list")
    host.check("curl", "-fsS", "--noproxy", "*", "http://localhost:7413/metrics")
    host.check(
        *regent,
        "circuit",
        "put",
        "eu/shop/circuit/payments",
        write(str(host.folder), "spec.json", '{"service": "payments"}'),
    )
    host.check(*regent, "circuit", "override", "eu/shop/circuit/payments", "open", "--for", "1h")
    caller = "import regent, time\nwhile True: regent.circuit('payments')(time.sleep)(0.1)"
    assert "CircuitOpen" in host.run(*env, sys.executable, "-c", caller).stderr


@pytest.mark.parametrize("address", [IPV6, IPV4])
def test_cluster_that_is_bootstrapped_with_names_enrolls_an_agent(make_hosts, address):
    first, second = make_hosts(address)
    names, out = ["host1.example", "host2.example"], first.folder / "out"
    first.check(program("regent"), "cluster", "bootstrap", *names, "--out", out)
    for host, name in zip((first, second), names):
        home = out / name
        config = [f"--config={home}/regentd.yaml", f"--data-dir={home}/data"]
        host.check(program("regentd"), "init", *config)
        host.start("regentd", *config, f"--admin-socket={out}/{host.pid}")
    regent = ["env", f"REGENT_SOCKET={out}/{first.pid}", program("regent")]
    wait_until(lambda: first.run(*regent, "cluster", "status").returncode == 0, 90, "a quorum")
    token = write(str(out), "token", first.check(*regent, "cluster", "agent", "token", "eu/n1"))
    os.chmod(token, 0o600)
    second.start_agent("--controllers", ",".join(names), "--join-token-file", token)
    first.check(*regent, "auth", "cert", "issue", out / "authority", "operator/ann", out / "ann")
    first.check(*regent, "auth", "role", "grant", "ann", "viewer", "--region", "*")
    remote = ["--server", "host1.example:7415", "--pki-dir", out / "ann"]
    second.wait_output("n1", program("regent"), "cluster", "agent", "list", *remote)


def test_address_errors_are_readable(make_hosts):
    host, _ = make_hosts(IPV6)
    flags = ["--dev", "--insecure", f"--admin-socket={host.folder}/admin.sock"]
    result = host.run(program("regentd"), *flags, "--agent-address=192.0.2.1:7410")
    assert "192.0.2.1:7410: this host does not have that address" in result.stderr
    log = host.start_agent("--controllers=unknown.example", "--insecure", "--controller-timeout=1s")
    wait_until(
        lambda: "cannot resolve" in log.read_text(), 30, "the agent reports the failed lookup"
    )
