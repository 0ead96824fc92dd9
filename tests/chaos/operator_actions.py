"""An operator's procedures, as the manual describes them, and the faults that call for one.

They are listed in OPERATOR_ACTIONS, and are generators like the faults in faults.py.
"""
import glob
import json
import os
import re
import shutil
import subprocess

import agent_faults
import faults
import pool
from cluster_run import Violation
from faults import RECOVERY_TIMEOUT_S, Fault
from harness.fleet import program
from invariants import AUTHORITY_S, CONVERGENCE_S
from workloads import BOUNDS, FORCED, circuit_key, now, target_key

NEXT_VERSION = program("tests/system/regentd-next")
# A third change by hand within 20 minutes of the last is a Conflict, which outlasts the run.
CHANGES_BY_HAND_MAX = 2
DAMAGED_BYTES_MAX = 8


def run_offline(member, command):
    subprocess.run(
        [member.argv[0], command, *member.argv[1:]],
        check=True,
        capture_output=True,
        timeout=RECOVERY_TIMEOUT_S,
    )


# -- Targets and agents -------------------------------------------------------


def move_target(run):
    name = run.rng.choice(sorted(BOUNDS))
    run.put_target(name, run.rng.choice([None, *run.fleet.agents]))
    yield


def pick_actuator(run):
    """Returns a target that names its actuator, that agent, and another agent."""
    name = run.rng.choice(sorted(BOUNDS))
    agents = run.rng.sample(run.agents(), 2)
    run.put_target(name, agents[0].id)
    run.resize(name)
    run.settle()
    return name, *agents


def move_from_isolated_agent(run):
    name, former, successor = pick_actuator(run)
    for _ in agent_faults.cut(run, former.proxies.values()):
        run.pause(run.rng.uniform(0, 6))
        run.put_target(name, successor.id)
        run.resize(name)
        yield


def delete_and_enroll_agent(run):
    name, agent, successor = pick_actuator(run)
    run.command("cluster", "agent", "delete", agent.id)
    run.put_target(name, successor.id)
    run.resize(name)
    run.revoked.add(agent.id)
    yield
    run.monitor.steady_size = None  # A clean stop announces that the node's calls have ended.
    agent.stop(RECOVERY_TIMEOUT_S)
    run.revoked.remove(agent.id)
    run.give_credentials(agent)
    agent.start()


def scale_by_hand(run, count):
    sizes = {name: run.rng.randint(*BOUNDS[name]) for name in run.rng.sample(sorted(BOUNDS), 3)}
    due = [name for name in sizes if run.scaled_by_hand.get(name, 0) < CHANGES_BY_HAND_MAX]
    for name in due[:count]:
        run.log(f"  {name} is scaled to {sizes[name]} by hand")
        run.workloads[name].scale_by_hand(sizes[name])
        run.scaled_by_hand[name] = run.scaled_by_hand.get(name, 0) + 1


def drift(run):
    scale_by_hand(run, 1)
    yield


def scale_during_outage(run):
    for _ in faults.all_killed(run):
        run.pause(run.rng.uniform(1, 12))
        scale_by_hand(run, len(BOUNDS))
        yield


def emergency_stop(run):
    """Stops Regent, scales by hand, and loses the leader and an agent meanwhile."""
    scope = run.rng.choice((["--all"], ["--region", "eu"], ["--namespace", "shop"]))
    run.command("circuit", "override", circuit_key(FORCED), "open")
    run.forced = "open"
    run.command("target", "override", *scope)
    run.command("circuit", "override", *scope, "closed")
    run.pause(AUTHORITY_S)  # Covers the delivery, and the hooks that had started.
    for name, bounds in BOUNDS.items():
        run.load[name] = run.rng.randint(*bounds)
    scale_by_hand(run, len(BOUNDS))
    frozen = {name: workload.read() for name, workload in run.workloads.items()}
    for process in run.pick_role(True), run.pick_agent():
        process.kill()
        process.start()
    run.wait_healthy()
    yield
    run.wait(
        lambda: all(agent.peek(FORCED).get("allow") for agent in run.agents()),
        "every agent allows calls during the emergency stop",
    )
    for name, workload in run.workloads.items():
        if workload.read() != frozen[name]:
            raise Violation(f"{name} was scaled during an emergency stop")
    run.command("target", "release", *scope)
    run.command("circuit", "release", *scope)


def crash_replica_during_outage(run):
    site, size = pool.Pool(run.fleet), run.rng.randint(2, pool.REPLICAS_MAX)
    run.cleanups.callback(site.close)
    site.agent.start()
    run.command(
        "target",
        "put",
        pool.KEY,
        "-",
        stdin=json.dumps({"min": size, "max": size, "actuator": {"agent": site.agent.id}}),
    )
    run.wait(lambda: len(site.replicas()) == size, f"the pool has {size} replicas")
    for _ in faults.all_killed(run):
        run.pause(AUTHORITY_S)
        site.crash(run.rng.choice(site.replicas()))
        run.pause(1)
        run.wait(
            lambda: len(site.replicas()) >= size,
            "invariant 2: the pool restarts its replica without controllers",
            CONVERGENCE_S,
        )
        yield
        if len(ports := site.replicas()) != size:
            raise Violation(f"invariant 2: a pool of {size} has replicas on the ports {ports}")
    run.wait_healthy()
    run.command("target", "delete", pool.KEY)
    site.agent.stop(RECOVERY_TIMEOUT_S)
    run.command("cluster", "agent", "delete", site.agent.id)
    site.close()
    site.agent.assert_no_crash()


# -- Disaster recovery --------------------------------------------------------


def restore(run):
    backup = os.path.join(run.fleet.home, "backup")
    run.command("cluster", "backup", backup)
    yield
    with run.monitor.erasing_history():
        run.command("cluster", "restore", backup, "--yes")


def recover(run):
    """Loses two members for good. The survivor may have missed writes that agents have seen."""
    survivor = run.pick_member()
    lost = [member for member in run.controllers() if member is not survivor]
    n_missed = run.rng.choice((0, 20, 60, 60))
    run.log(f"  it misses {n_missed} writes")
    if n_missed:
        survivor.kill()
    for number in range(n_missed):
        run.command("circuit", "put", circuit_key(FORCED), "-", stdin=f"service: v{number}\n")
    run.work()
    run.pause(run.rng.uniform(3, 8))
    with run.monitor.erasing_history():
        for member in lost:
            member.kill()
        yield
        run.sole_member = survivor
        if survivor.is_running():
            run.command("cluster", "recover")
        else:
            run_offline(survivor, "recover")
            survivor.start()
        run.wait(lambda: survivor.status().get("role") == "leader", "the survivor leads")
    for member in lost:
        shutil.rmtree(member.folder)
        member.init()
        run.start(member)
    run.sole_member = None


def change_bounds(run, member, name):
    """Lowers a target's min and max in the database, so that its rows remain well formed."""
    low, high = BOUNDS[name]
    new_high = run.rng.randint(1, low - 1)
    changes = (b"max", high, new_high), (b"min", low, run.rng.randint(1, new_high))
    run.log(f"  {name}: " + ", ".join(f"{key.decode()} {a} becomes {b}" for key, a, b in changes))
    [path] = glob.glob(os.path.join(member.folder, "state", "**", "data.mdb"), recursive=True)
    with open(path, "r+b", buffering=0) as file:
        for key, old, new in changes:
            field = b"\xa3" + key  # A MessagePack string of three bytes.
            pages = os.pread(file.fileno(), os.path.getsize(path), 0)
            offsets = [
                match.end() - 1 for match in re.finditer(re.escape(field + bytes([old])), pages)
            ]
            assert offsets, f"{path} does not contain the {key.decode()} of {name}"
            for offset in offsets:
                os.pwrite(file.fileno(), bytes([new]), offset)


def change_random_bytes(run, member, _name):
    """Flips a few bits among the nonzero bytes of the database or of the Raft files."""
    folder = run.rng.choice(("state", "raft"))
    flips = [
        (run.rng.random(), run.rng.random(), 1 << run.rng.randrange(8))
        for _ in range(run.rng.randint(1, DAMAGED_BYTES_MAX))
    ]
    paths = [
        path
        for path in sorted(glob.glob(f"{member.folder}/{folder}/**", recursive=True))
        if os.path.isfile(path) and "lock" not in os.path.basename(path)
    ]
    for which, where, bit in flips:
        path = paths[int(which * len(paths))]
        try:
            with open(path, "r+b", buffering=0) as file:
                data = file.read().rstrip(b"\0")
                if match := re.compile(b"[^\0]").search(data, int(where * len(data))):
                    os.pwrite(file.fileno(), bytes([match[0][0] ^ bit]), match.start())
                    run.log(f"  {os.path.relpath(path, member.folder)} at {match.start()}")
        except FileNotFoundError:  # The member has deleted the file meanwhile.
            pass


def damage(change, leader):
    """Damages the member to which an actuator subscribes, as the leader or as a follower."""

    def inject(run):
        name, agent, _ = pick_actuator(run)
        run.try_command("target", "release", target_key(name))
        followed = run.wait(lambda: agent.feed().get("controller"), f"{agent.name} subscribes")
        [member] = [
            c for c in run.controllers() if followed == f"127.0.0.1:{agent.proxies[c.id].port}"
        ]
        other = run.rng.choice([c for c in run.controllers() if c is not member])
        run.command("cluster", "transfer-leader", str((member if leader else other).id))
        run.log(f"  member {member.id}")
        run.damaged.add(member.id)
        change(run, member, name)
        yield
        # A restart verifies the files, so that no latent damage meets a later fault.
        member.kill()
        run.start(member)
        run.wait_healthy()
        run.damaged.remove(member.id)
        # LMDB aborts on some damaged pages, which must not count as a crash of the next process.
        shutil.copy(member.log, f"{member.folder}-damaged-{now():.0f}.log")
        os.truncate(member.log, 0)

    return inject


def restart_damaged(run, member):
    """Restarts a member with damaged files, after doing what the end of its log asks for."""
    run.log(f"damaged member {member.id} {member.describe_state()}")
    advice = "".join(member.log_text().splitlines()[-1:])
    if "regentd rejoin" in advice:
        run_offline(member, "rejoin")
    elif f"{member.folder}/state is corrupt: remove it" in advice:
        shutil.rmtree(f"{member.folder}/state")
    member.start(wait=False)


# -- Certificates and versions ------------------------------------------------


def rotate_and_revoke(run, daemon, identity, host=None):
    old = os.path.join(run.fleet.home, "old-cert.pem")
    shutil.copy(os.path.join(daemon.argv[daemon.argv.index("--pki-dir") + 1], "cert.pem"), old)
    n_loads = daemon.log_text().count("loaded new credentials")
    run.fleet.issue(identity, host=host)
    run.wait(
        lambda: daemon.log_text().count("loaded new credentials") > n_loads,
        f"{daemon.name} loads its new certificate",
    )
    run.command("auth", "cert", "revoke", old)
    yield


def rotate_member_certificate(run):
    member = run.pick_member()
    yield from rotate_and_revoke(run, member, f"member/{member.id}", "localhost")


def rotate_agent_certificate(run):
    agent = run.rng.choice([agent for agent in run.agents() if "--pki-dir" in agent.argv])
    yield from rotate_and_revoke(run, agent, f"agent/eu/{agent.id}")


def roll_back(run):
    run.push_bundle(run.rng.randint(1, 3))
    yield
    run.command("bundle", "rollback", "--region", "eu")


def upgrade_during_rollout(run):
    """Changes the version of one member at a time. The next such action goes back."""
    run.push_bundle(0, "--replay", "0", "--shadow", "10s", "--canary", "10s", "--watch", "0")
    for member in run.rng.sample(run.controllers(), len(run.controllers())):
        member.stop(RECOVERY_TIMEOUT_S)
        member.argv[0] = program("regentd") if member.argv[0] == NEXT_VERSION else NEXT_VERSION
        run.start(member)
        run.wait_healthy()
    yield
    # This is refused if the rollout has completed.
    run.request("rollout", "abort", "--region", "eu")


OPERATOR_ACTIONS = [
    Fault(move_target, "a target is moved", exclusive=True),
    Fault(
        move_from_isolated_agent,
        "a target is moved from a cut-off agent",
        exclusive=True,
        long=True,
    ),
    Fault(
        delete_and_enroll_agent, "an agent is deleted and enrolled again", exclusive=True, long=True
    ),
    Fault(drift, "a workload is scaled by hand"),
    Fault(
        scale_during_outage,
        "workloads are scaled by hand during an outage",
        exclusive=True,
        long=True,
    ),
    Fault(crash_replica_during_outage, "a pool's replica crashes during an outage", exclusive=True),
    Fault(emergency_stop, "an emergency stop is started and ended", exclusive=True),
    Fault(restore, "a backup is restored", exclusive=True),
    Fault(recover, "the cluster is recovered from one member", exclusive=True),
    Fault(damage(change_bounds, True), "a row changes in the leader's database", exclusive=True),
    Fault(damage(change_bounds, False), "a row changes in a follower's database", exclusive=True),
    Fault(damage(change_random_bytes, True), "bits flip in the leader's files", exclusive=True),
    Fault(damage(change_random_bytes, False), "bits flip in a follower's files", exclusive=True),
    Fault(
        rotate_member_certificate, "a member's certificate is rotated and revoked", exclusive=True
    ),
    Fault(
        rotate_agent_certificate, "an agent's certificate is rotated and revoked", exclusive=True
    ),
    Fault(roll_back, "a policy is rolled back", exclusive=True),
    Fault(upgrade_during_rollout, "members are upgraded during a rollout", exclusive=True),
]
