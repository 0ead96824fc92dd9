"""Follows each remedy for certificates on machines with a real systemd.

The commands come from the manual or from what Regent prints. The steps share one cluster. After
each of them, it must be healthy, have its state, and renew an agent at every controller.
"""
import json
import re
import shlex

from harness.fleet import code_blocks, wait_until
from harness.systemd_hosts import Hosts

CONTROLLERS = ["ctl-1", "ctl-2", "ctl-3"]
AGENT = "node-1"
PKI, AGENT_PKI = "/etc/regent/pki", "/var/lib/regent-agent/pki"
AGENT_CONFIG = "/etc/regent/regent-agent.yaml"

# Goes first on PATH, for `regentd --config FILE --pki-dir DIR --check`. If it has accepted the
# installed certificate, it returns only when that has expired.
SLOW_REGENTD = f"""#!/bin/sh
PATH=${{PATH#*:}}
regentd "$@" || exit
while cmp -s "$4/cert.pem" {PKI}/cert.pem && regentd "$@" >/dev/null 2>&1; do
    sleep 0.2
done
"""


def manual(page, section, language="sh"):
    return code_blocks(f"src/docs/guides/{page}.md", language, section)


def wait_for(hosts, host, command, pattern):
    def output():
        return hosts.ssh(host, command, check=False)

    wait_until(
        lambda: re.search(pattern, output()),
        120,
        lambda: f"{pattern} in {output()}\n{hosts.ssh(host, 'journalctl -n 30')}",
    )


def wait_problem(hosts, summary, host="ctl-1"):
    """Returns the problem with that summary, from `regent doctor` on a host."""

    def output():
        return hosts.ssh(host, "regent doctor --json 2>/dev/null", check=False)

    return wait_until(
        lambda: [row for row in json.loads(output())["checks"] if summary in row["summary"]],
        120,
        lambda: f"{summary} in {output()}",
    )[0]


def wait_loaded(hosts):
    """Waits until each controller uses the certificate on its disk."""
    for host in CONTROLLERS:
        serial = hosts.ssh(host, f"openssl x509 -noout -serial -in {PKI}/cert.pem")
        served = f"openssl s_client -connect {host}:7413 | openssl x509 -noout -serial"
        wait_for(hosts, host, served, serial)


def write_certificates(hosts):
    output = hosts.run(manual("tls", "Write a controller's certificates")[0])
    assert "install.sh: " not in output, output
    wait_loaded(hosts)


def install_as_printed(hosts, command):
    """Runs a bootstrap command, and then the commands that it prints."""
    for line in re.findall(r"(?m)^  (scp .*)", hosts.run(command)):
        hosts.run(line)
    wait_loaded(hosts)


def fill_in(command, new_dir):
    command = command.replace("HOST...", " ".join(CONTROLLERS))
    return command.replace("CA_DIR", "cluster/authority").replace("NEW_DIR", new_dir)


def enroll(hosts, command):
    wait_for(hosts, "ctl-1", "regent cluster status && echo complete", "complete")
    token = re.search(r"https://\S+", hosts.ssh("ctl-1", command))[0]
    config = manual("install", "Add agents", "yaml")[0].replace("TOKEN", token)
    hosts.ssh(AGENT, f"echo {shlex.quote(config)} >{AGENT_CONFIG}")
    restart_agent(hosts, CONTROLLERS)


def restart_agent(hosts, controllers):
    edit = f"s/^controllers:.*/controllers: [{', '.join(controllers)}]/"
    hosts.ssh(AGENT, f"sed -i '{edit}' {AGENT_CONFIG} && systemctl restart regent-agent")


def check_renewal(hosts, controllers=CONTROLLERS):
    """An agent renews when it starts. Its chain then ends with that controller's issuer."""
    for host in controllers:
        wait_for(hosts, host, "regent auth role list", r"\bann\b")
        hosts.ssh(AGENT, "systemctl stop regent-agent")
        before = hosts.ssh(AGENT, f"cat {AGENT_PKI}/cert.pem")
        restart_agent(hosts, [host])
        issuer = hosts.ssh(host, f"cat {PKI}/issuer.pem")
        renewed = rf"(?s)^(?!{re.escape(before)}).*{re.escape(issuer)}"
        wait_for(hosts, AGENT, f"cat {AGENT_PKI}/cert.pem", renewed)
    restart_agent(hosts, controllers)
    wait_healthy(hosts)


def wait_healthy(hosts):
    wait_for(hosts, AGENT, "regent doctor", "reaches its controllers")
    wait_for(hosts, "ctl-1", "regent status", r"(?s)^Healthy.*1/1 agents")


def overwrite(hosts, host, folder):
    """Puts the files of a folder into a daemon's pki-dir, in place of waiting for years."""
    owner, pki = ("regent-agent", AGENT_PKI) if host == AGENT else ("regentd", PKI)
    hosts.run(f"scp -r {folder} {host}:")
    hosts.ssh(host, f"install -m 600 -o {owner} {folder}/* {pki} && rm -r {folder}")


def process_ids(hosts):
    return [hosts.ssh(host, "systemctl show -P MainPID regentd") for host in CONTROLLERS]


def install(hosts):
    for host in *CONTROLLERS, AGENT:
        hosts.boot(host)
    bootstrap, copy = manual("install", "Bootstrap a three-controller cluster")
    hosts.run(bootstrap)
    for host in CONTROLLERS:
        hosts.run(copy.replace("ctl-1", host))
        hosts.ssh(host, f"sh {host}/install.sh && ! grep -r 'PRIVATE KEY' {host}")
    enroll(hosts, manual("install", "Add agents")[0])
    hosts.ssh("ctl-1", "regent auth role grant ann viewer")


def refuse_mistakes_and_rotate(hosts):
    def files():
        return hosts.ssh("ctl-1", "find /etc/regent -type f -exec sha256sum {} +")

    hosts.ssh("ctl-1", "echo '# edited' >>/etc/regent/regentd.yaml")
    before, pids = files(), process_ids(hosts)
    for mistake in "ctl-1 ctl-2 ctl-3", "ctl-2 ctl-1 ctl-3 --ca cluster/authority":
        hosts.run(f"regent cluster bootstrap {mistake} --out wrong")
        hosts.run("scp -r wrong/ctl-1 ctl-1: && rm -r wrong")
        assert "nothing was changed" in hosts.ssh("ctl-1", "! sh ctl-1/install.sh")
        assert files() == before
    write_certificates(hosts)
    assert files() != before and process_ids(hosts) == pids
    hosts.ssh("ctl-1", "grep edited /etc/regent/regentd.yaml")


def replace_a_certificate_as_it_expires(hosts):
    """The old certificate expires between two checks of install.sh."""
    hosts.run("regent cluster bootstrap ctl-1 ctl-2 ctl-3 --ca cluster/authority --out late")
    hosts.run("scp -r late/ctl-3 ctl-3:")
    hosts.ssh("ctl-3", f"mkdir slow && echo {shlex.quote(SLOW_REGENTD)} >slow/regentd")
    hosts.run("regent auth cert issue cluster/authority member/3 expiring --valid 5s")
    overwrite(hosts, "ctl-3", "expiring")
    hosts.ssh("ctl-3", "chmod +x slow/regentd && PATH=$PWD/slow:$PATH sh ctl-3/install.sh")
    wait_loaded(hosts)


def replace_expired_certificates(hosts):
    for n, host in enumerate(CONTROLLERS, 1):
        hosts.run(f"regent auth cert issue cluster/authority member/{n} short-{n} --valid 5s")
        overwrite(hosts, host, f"short-{n}")
    problem = wait_problem(hosts, "certificate of controller 1 has expired")
    install_as_printed(hosts, fill_in(problem["command"], "after-expiry"))
    hosts.ssh("ctl-1", "systemctl restart regentd")


def replace_unreadable_issuers(hosts):
    for host in CONTROLLERS:
        hosts.ssh(host, f"chown root {PKI}/issuer-key.pem")
    restart_agent(hosts, CONTROLLERS)
    wait_problem(hosts, "agent eu/node-1 cannot be renewed")
    problem = wait_problem(hosts, "Controller 2 cannot renew")
    install_as_printed(hosts, fill_in(problem["command"], "with-issuers"))
    wait_healthy(hosts)  # The agent tries again without a restart.


def replace_expired_issuers(hosts):
    hosts.run("regent auth issuer init cluster/authority short-issuer --valid 30s")
    for host in CONTROLLERS:
        overwrite(hosts, host, "short-issuer")
    restart_agent(hosts, CONTROLLERS)
    problem = wait_problem(hosts, "issuer of controller 1 has expired")
    install_as_printed(hosts, fill_in(problem["command"], "with-new-issuers"))
    enroll(hosts, wait_problem(hosts, "agent eu/node-1 has expired", AGENT)["command"])


def replace_an_issued_agent_certificate(hosts):
    hosts.run("regent auth cert issue cluster/authority agent/eu/node-1 short --valid 5s")
    hosts.ssh(AGENT, "systemctl stop regent-agent")
    overwrite(hosts, AGENT, "short")
    restart_agent(hosts, CONTROLLERS)
    problem = wait_problem(hosts, "agent eu/node-1 has expired", AGENT)
    issue, copy = manual("tls", re.search('"(.*?)"', problem["remedy"])[1])
    hosts.run(f"{issue}{fill_in(problem['command'], AGENT)}\n{copy}")
    wait_healthy(hosts)
    enroll(hosts, manual("tls", "Enroll agents with a join token")[0])


def rotate_the_ca(hosts):
    old, pids = hosts.run("cat cluster/authority/ca.pem"), process_ids(hosts)
    for commands in manual("tls", "Rotate the certificate authority"):
        hosts.run(commands)
        write_certificates(hosts)
        check_renewal(hosts)
    assert old not in hosts.ssh(AGENT, f"cat {AGENT_PKI}/ca.pem")
    assert process_ids(hosts) == pids


def replace_a_controller(hosts):
    hosts.boot("ctl-2")
    write_certificates(hosts)


def recover_from_quorum_loss(hosts):
    """The two replacements start first, and must not form a cluster of their own."""
    for host in CONTROLLERS[1:]:
        hosts.boot(host)
    write_certificates(hosts)
    wait_for(hosts, "ctl-1", "regent cluster recover && echo succeeded", "succeeded")


def rebuild(hosts):
    hosts.run("ssh ctl-1 regent cluster backup backup && ssh ctl-1 cat backup >backup")
    hosts.ssh(AGENT, "systemctl stop regent-agent")
    for host in CONTROLLERS:
        hosts.boot(host)
    write_certificates(hosts)
    wait_for(hosts, "ctl-1", "regent cluster status && echo complete", "complete")
    hosts.run("scp -r backup ctl-1: && ssh ctl-1 sudo regent cluster restore backup")


def replace_an_expired_ca(hosts):
    hosts.run(
        "mkdir aged; cd cluster/authority\n"
        "openssl x509 -in ca.pem -key ca-key.pem -days 0 -out ../../aged/ca.pem\n"
        "cp ../../aged/ca.pem ."
    )
    for host in *CONTROLLERS, AGENT:
        overwrite(hosts, host, "aged")
    problem = wait_problem(hosts, "CA of controller 1 has expired")
    assert wait_problem(hosts, "CA of agent eu/node-1", AGENT)["remedy"] == problem["remedy"]
    hosts.run(manual("tls", re.search('"(.*?)"', problem["remedy"])[1])[0])
    write_certificates(hosts)
    enroll(hosts, manual("tls", "Enroll agents with a join token")[0])


def add_a_controller_and_replace_another(hosts):
    hosts.boot("ctl-4")
    hosts.run(manual("high-availability", "Add a controller")[0])
    check_renewal(hosts, [*CONTROLLERS, "ctl-4"])
    hosts.boot("ctl-3")
    hosts.run("scp -r with-ctl-4/ctl-3 ctl-3: && ssh ctl-3 sh ctl-3/install.sh")
    check_renewal(hosts, [*CONTROLLERS, "ctl-4"])


def test_agents_renew_after_each_remedy():
    with Hosts(*CONTROLLERS, "ctl-4", AGENT) as hosts:
        for step in (
            install,
            refuse_mistakes_and_rotate,
            replace_a_certificate_as_it_expires,
            replace_expired_certificates,
            replace_unreadable_issuers,
            replace_expired_issuers,
            replace_an_issued_agent_certificate,
            rotate_the_ca,
            replace_a_controller,
            recover_from_quorum_loss,
            rebuild,
            replace_an_expired_ca,
        ):
            print(step.__name__, flush=True)
            step(hosts)
            check_renewal(hosts)
        add_a_controller_and_replace_another(hosts)
