"""Tests actuator leases: one of several agents scales a target, another takes over when it
fails, and no revision is actuated twice or out of order.
"""
import json
import os
import shutil
import signal
import subprocess
import time

import pytest
from harness.fixtures import running_fleet
from harness.fleet import FAST_ELECTION, OK, assert_always, skewed_clock, wait_until, write

# The hook timeout is short, so that a successor does not wait long for a hung hook, but
# long enough that a busy machine does not kill and restart a hook.
FAST_OPTIONS = (*FAST_ELECTION, "--scaling-interval", "1s")
HOOK_TIMEOUT = "3s"
KEY = "{}/shop/deployment/web"


@pytest.fixture
def fleet():
    with running_fleet(3, *FAST_OPTIONS) as instance:
        yield instance


def scaler(fleet, region, agent_id, log, duration_s=0.1, timeout=HOOK_TIMEOUT, **kwargs):
    script = 'read line; echo "begin $0 $line" >>"$1"; sleep "$2"; ' 'echo "end $0 $line" >>"$1"'
    return fleet.agent(
        agent_id,
        region,
        "--labels",
        "role=scaler",
        "--hook-timeout",
        timeout,
        hook=("/bin/sh", "-c", script, agent_id, log, str(duration_s)),
        **kwargs,
    )


def pool(fleet, region, count, **options):
    """Starts agents whose hooks append to one shared log. Returns (agents, log path)."""
    log = os.path.join(fleet.home, region + ".log-of-all")
    agents = [scaler(fleet, region, f"{region}-{n}", log, **options) for n in range(1, count + 1)]
    return agents, log


def put(fleet, region, size, **fields):
    spec = {"min": 0, "max": 10000, "replicas": size, "actuator": {"labels": {"role": "scaler"}}}
    fleet.regent_json("target", "put", KEY.format(region), "-", stdin=json.dumps(spec | fields))


def resize(fleet, region, size):
    return fleet.regent_json("target", "override", KEY.format(region), "--replicas", str(size))


def row(fleet, region):
    """Returns the target, or {} if a restarting controller does not respond."""
    result = fleet.regent("target", "show", KEY.format(region), "--json")
    return result.json() if result.code == OK else {}


def holder(fleet, region):
    return row(fleet, region).get("lease", {}).get("agent")


def hook_runs(log, phase):
    """Returns (agent, revision, desired) for each "begin" or "end" line, in log order."""
    if not os.path.exists(log):
        return []
    with open(log, encoding="utf-8") as file:
        lines = [line.split(" ", 2) for line in file if line[-1] == "\n"]
    entries = [(agent, json.loads(text)) for kind, agent, text in lines if kind == phase]
    return [(agent, d["revision"], d["desired"]) for agent, d in entries]


def is_actuated(fleet, region, size):
    current = row(fleet, region)
    return (
        current.get("last_actuation", {}).get("desired") == size
        and current["last_actuation"]["revision"] == current["revision"]
    )


def assert_once_and_in_order(log):
    revisions = [revision for _, revision, _ in hook_runs(log, "begin")]
    assert revisions == sorted(set(revisions)), hook_runs(log, "begin")


def test_only_lease_holder_actuates(fleet):
    agents, log = pool(fleet, "l1", 3)
    fleet.agent("l1-x", "l1", "--labels", "role=other")
    put(fleet, "l1", 3)
    wait_until(lambda: is_actuated(fleet, "l1", 3), 40, "the first size is actuated")
    resize(fleet, "l1", 5)
    wait_until(lambda: is_actuated(fleet, "l1", 5), 40, "the second size is actuated")
    assert [d for _, _, d in hook_runs(log, "end")] == [3, 5]
    assert {a for a, _, _ in hook_runs(log, "end")} == {holder(fleet, "l1")}
    token = row(fleet, "l1")["lease"]["token"]
    # A live holder keeps its lease.
    time.sleep(2)
    assert row(fleet, "l1")["lease"]["token"] == token
    rows = fleet.regent_json("cluster", "agent", "list")
    current = {a["agent"]: a for a in rows}
    assert current[agents[0].id]["labels"] == {"role": "scaler"}
    wait_until(
        lambda: {a["agent"]: a for a in fleet.regent_json("cluster", "agent", "list")}[
            holder(fleet, "l1")
        ].get("leases")
        == 1,
        20,
        "agent list shows the lease",
    )
    text = fleet.regent("explain", "target", KEY.format("l1")).out
    assert f"lease: held by {holder(fleet, 'l1')}, granted at revision {token}" in text, text


def resize_each(fleet, region, sizes):
    """Sets each size in turn, retrying until a controller accepts it."""
    for size in sizes:

        def try_resize(size=size):
            return (
                fleet.any()
                .regent(
                    "target", "override", KEY.format(region), "--replicas", str(size), timeout="10s"
                )
                .code
                == OK
            )

        wait_until(try_resize, 40, "the override is accepted")


def test_lease_fails_over_when_holder_is_killed(fleet):
    agents, log = pool(fleet, "l2", 3)
    put(fleet, "l2", 1)
    wait_until(lambda: is_actuated(fleet, "l2", 1), 40, "the size is actuated")
    before = row(fleet, "l2")["lease"]
    resize_each(fleet, "l2", range(2, 12))
    victim = next(a for a in agents if a.id == before["agent"])
    victim.kill()
    # The leader fails at the same time.
    fleet.leader().kill()
    resize_each(fleet, "l2", range(12, 22))
    wait_until(
        lambda: holder(fleet, "l2") not in (None, victim.id), 60, "another agent holds the lease"
    )
    wait_until(lambda: is_actuated(fleet, "l2", 21), 40, "the new holder actuates")
    assert row(fleet, "l2")["lease"]["token"] > before["token"]
    # The former holder does not actuate after its restart.
    runs_before = len([a for a, _, _ in hook_runs(log, "begin") if a == victim.id])
    victim.start()
    wait_until(lambda: victim.feed().get("in_sync"), 30, "the agent is in sync again")
    resize_each(fleet, "l2", range(30, 33))
    wait_until(lambda: is_actuated(fleet, "l2", 32), 40, "the holder actuates")
    assert len([a for a, _, _ in hook_runs(log, "begin") if a == victim.id]) == runs_before
    assert_once_and_in_order(log)


def test_holder_whose_hook_fails_is_replaced_after_its_last_run(make_fleet):
    fleet = make_fleet(1, *FAST_OPTIONS)
    log = os.path.join(fleet.home, "runs")
    script = 'read line; echo "begin $0 $line" >>"$1"; exit 1'
    flags = "--labels", "role=scaler", "--hook-timeout", HOOK_TIMEOUT
    broken = fleet.agent("broken", "eu", *flags, hook=("/bin/sh", "-c", script, "broken", log))
    broken.observe(1)
    put(fleet, "eu", 1)
    resize(fleet, "eu", 3)
    wait_until(lambda: hook_runs(log, "begin"), 40, "a run fails")
    scaler(fleet, "eu", "able", log)
    # The manual: 20 s of failures, and 10 s plus hook_timeout for the lease.
    wait_until(lambda: is_actuated(fleet, "eu", 3), 60, "the other agent actuates")
    assert "giving up the lease" in broken.log_text()
    agents = [agent for agent, _, _ in hook_runs(log, "begin")]
    assert set(agents[agents.index("able") :]) == {"able"}


@pytest.mark.parametrize("with_controller", ["none", "leader", "followed"])
def test_stopping_holder_releases_its_lease(fleet, with_controller):
    """A drain may stop a controller too. The lease would expire only after ten minutes."""
    log = os.path.join(fleet.home, "runs")
    agents = [scaler(fleet, "eu", name, log, 0.3, timeout="10m") for name in ("a", "b")]
    put(fleet, "eu", 1, hook_timeout="10m")
    wait_until(lambda: is_actuated(fleet, "eu", 1), 40, "the size is actuated")
    old, new = agents if holder(fleet, "eu") == "a" else reversed(agents)
    if with_controller == "none":
        resize(fleet, "eu", 2)
        wait_until(lambda: hook_runs(log, "begin")[-1][2] == 2, 40, "the hook starts")
        old.stop()
    else:
        by_address = {c.agent_address: c for c in fleet.controllers.values()}
        followed = by_address[old.feed()["controller"]]
        controller = fleet.leader() if with_controller == "leader" else followed
        controller.send(signal.SIGTERM)
        old.stop()
        assert controller.process.wait(30) == 0
        controller.start()
    resize_each(fleet, "eu", [3])
    wait_until(lambda: is_actuated(fleet, "eu", 3), 40, "the other agent actuates")
    assert hook_runs(log, "end")[-1][0] == new.id
    assert_once_and_in_order(log)
    for member in fleet.controllers.values():
        assert "/2 agents" not in member.regent("status").out, "the stopped agent is still expected"


def test_stopping_holder_keeps_the_lease_of_a_running_hook(make_fleet):
    fleet = make_fleet(1, *FAST_OPTIONS)
    (old,), log = pool(fleet, "eu", 1, duration_s=5, timeout="10s")
    put(fleet, "eu", 1, hook_timeout="10s")
    wait_until(lambda: is_actuated(fleet, "eu", 1), 40, "the size is actuated")
    new = scaler(fleet, "eu", "new", log, timeout="10s")
    resize(fleet, "eu", 2)
    wait_until(lambda: hook_runs(log, "begin")[-1][2] == 2, 40, "the hook starts")
    resize(fleet, "eu", 3)
    old.stop()
    wait_until(lambda: is_actuated(fleet, "eu", 3), 60, "the other agent actuates")
    with open(log, encoding="utf-8") as file:
        assert [line.split()[0] for line in file] == ["begin", "end"] * 3
    assert hook_runs(log, "end")[-1][0] == new.id


def test_stopping_holder_keeps_the_lease_while_a_failed_write_may_continue(make_fleet, tmp_path):
    """The request for 2 replicas fails, and the platform is then too busy for another one."""
    fleet, log = make_fleet(1, *FAST_OPTIONS), str(tmp_path / "runs")
    script = f"read line; exit $(cat {tmp_path}/status)"
    options = ("--labels", "role=scaler", "--hook-timeout", "10m")
    (tmp_path / "status").write_text("1")
    old = fleet.agent("old", "eu", *options, hook=("/bin/sh", "-c", script))
    put(fleet, "eu", 2, hook_timeout="10m")
    old.wait_log("cannot scale target")
    scaler(fleet, "eu", "new", log, timeout="10m")
    (tmp_path / "status").write_text(str(os.EX_TEMPFAIL))
    resize(fleet, "eu", 3)
    old.wait_log("platform is busy")
    old.stop()
    assert_always(lambda: holder(fleet, "eu") == "old", 3, "the lease stays")


def test_quickly_restarted_holder_keeps_lease(fleet):
    agents, log = pool(fleet, "l5", 2)
    put(fleet, "l5", 1)
    wait_until(lambda: is_actuated(fleet, "l5", 1), 40, "the size is actuated")
    before = row(fleet, "l5")["lease"]
    victim = next(a for a in agents if a.id == before["agent"])
    resize_each(fleet, "l5", range(2, 8))
    victim.kill()
    victim.start()
    resize_each(fleet, "l5", range(8, 14))
    wait_until(lambda: is_actuated(fleet, "l5", 13), 60, "the last size is actuated")
    assert row(fleet, "l5")["lease"]["token"] == before["token"]
    # Only the hook call that the kill interrupted may be repeated.
    revisions = [revision for _, revision, _ in hook_runs(log, "begin")]
    assert revisions == sorted(revisions), revisions
    assert len(revisions) - len(set(revisions)) <= 1, revisions


def test_leader_kills_repeat_no_actuation(fleet):
    _, log = pool(fleet, "l3", 2)
    put(fleet, "l3", 1)
    wait_until(lambda: is_actuated(fleet, "l3", 1), 40, "the size is actuated")
    for attempt in range(3):
        leader = fleet.leader()
        resize_each(fleet, "l3", range(10 * attempt + 2, 10 * attempt + 6))
        leader.kill()
        resize_each(fleet, "l3", range(10 * attempt + 6, 10 * attempt + 10))
        leader.start()
        fleet.leader()
    wait_until(lambda: is_actuated(fleet, "l3", 29), 60, "the last size is actuated")
    assert_once_and_in_order(log)


def test_frozen_holder_does_not_actuate_after_resume(fleet):
    # The slow hook is still running when the agent is frozen.
    agents, log = pool(fleet, "l6", 2, duration_s=0.6)
    put(fleet, "l6", 1)
    wait_until(lambda: is_actuated(fleet, "l6", 1), 40, "the size is actuated")
    before = row(fleet, "l6")["lease"]
    frozen = next(a for a in agents if a.id == before["agent"])
    other = next(a for a in agents if a.id != before["agent"])
    resize(fleet, "l6", 2)
    wait_until(lambda: hook_runs(log, "begin")[-1][2] == 2, 40, "the hook starts")
    frozen.send(signal.SIGSTOP)
    try:
        resize_each(fleet, "l6", range(3, 8))
        wait_until(lambda: holder(fleet, "l6") == other.id, 60, "the other agent holds the lease")
        wait_until(lambda: is_actuated(fleet, "l6", 7), 60, "the new holder actuates")
        runs_before = [r for a, r, _ in hook_runs(log, "begin") if a == frozen.id]
        fleet.leader().kill()
    finally:
        frozen.send(signal.SIGCONT)
    resize_each(fleet, "l6", range(8, 12))
    wait_until(lambda: is_actuated(fleet, "l6", 11), 60, "the holder actuates")
    wait_until(lambda: frozen.feed().get("in_sync"), 30, "the agent is in sync again")
    assert [r for a, r, _ in hook_runs(log, "begin") if a == frozen.id] == runs_before
    assert_once_and_in_order(log)


def test_leader_change_does_not_restart_slow_hook(fleet):
    _, log = pool(fleet, "l7", 3, duration_s=0.7)
    put(fleet, "l7", 1)
    wait_until(lambda: is_actuated(fleet, "l7", 1), 40, "the size is actuated")
    for attempt in range(3):
        resize(fleet, "l7", 10 * attempt + 2)
        wait_until(
            lambda t=attempt: hook_runs(log, "begin")[-1][2] == 10 * t + 2, 40, "the hook starts"
        )
        leader = fleet.leader()
        leader.kill()
        resize_each(fleet, "l7", [10 * attempt + 3])
        leader.start()
        fleet.leader()
        wait_until(
            lambda t=attempt: is_actuated(fleet, "l7", 10 * t + 3), 60, "the next size is actuated"
        )
    assert_once_and_in_order(log)
    # Hook calls never overlap, even across agents.
    assert [r for _, r, _ in hook_runs(log, "begin")] == [r for _, r, _ in hook_runs(log, "end")]


def test_partitioned_holder_gives_up_lease(fleet):
    agents, log = pool(fleet, "l4", 1)
    agents[0].kill()  # The other agent must get the lease.
    isolated = scaler(fleet, "l4", "l4-cut", log, proxied="/rpc")
    put(fleet, "l4", 1)
    wait_until(lambda: holder(fleet, "l4") == isolated.id, 60, "the proxied agent holds the lease")
    wait_until(lambda: is_actuated(fleet, "l4", 1), 40, "the size is actuated")
    # The agent still receives decisions, but its lease renewals get no response.
    for proxy in isolated.proxies.values():
        proxy.blackhole()
    agents[0].start()
    wait_until(lambda: isolated.metric("regent_agent_leases") == 0, 30, "the agent drops the lease")
    resize(fleet, "l4", 7)
    wait_until(lambda: holder(fleet, "l4") == agents[0].id, 60, "the other agent holds the lease")
    wait_until(lambda: is_actuated(fleet, "l4", 7), 40, "the new holder actuates")
    assert [a for a, _, d in hook_runs(log, "begin") if d == 7] == [agents[0].id]
    for proxy in isolated.proxies.values():
        proxy.heal()
    resize(fleet, "l4", 8)
    wait_until(lambda: is_actuated(fleet, "l4", 8), 40, "the new holder actuates")
    assert [a for a, _, d in hook_runs(log, "begin") if d == 8] == [agents[0].id]
    assert_once_and_in_order(log)


def shared_pool_scaler(fleet, region, agent_id, log, size):
    """Starts an agent whose workload is a file that all agents write and observe."""
    script = (
        'read line; echo "begin $0 $line" >>"$1"; echo "$line" | sed '
        '\'s/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/\' >"$2"'
    )
    os.symlink(size, os.path.join(fleet.home, agent_id + ".observed"))
    return fleet.agent(
        agent_id,
        region,
        "--labels",
        "role=scaler",
        "--hook-timeout",
        HOOK_TIMEOUT,
        hook=("/bin/sh", "-c", script, agent_id, log, size),
    )


def test_new_holder_corrects_drift(fleet):
    log = os.path.join(fleet.home, "l8.log-of-all")
    size = os.path.join(fleet.home, "l8.pool")
    agents = [shared_pool_scaler(fleet, "l8", f"l8-{n}", log, size) for n in (1, 2)]
    put(fleet, "l8", 6)
    wait_until(lambda: is_actuated(fleet, "l8", 6), 40, "the size is actuated")
    first = next(a for a in agents if a.id == holder(fleet, "l8"))
    first.kill()
    with open(size, "w", encoding="utf-8") as file:
        file.write('{"replicas":2}')

    def pool_size():
        with open(size, encoding="utf-8") as file:
            return file.read().strip()

    wait_until(lambda: pool_size() == '{"replicas":6}', 90, "the workload has 6 replicas again")
    assert hook_runs(log, "begin")[-1][0] != first.id
    assert_once_and_in_order(log)


# -- Named actuators ----------------------------------------------------------


class Platform:
    """One workload that several agents scale and observe, and that notices drift in a second."""

    def __init__(self, fleet):
        self.fleet, self.key = fleet, KEY.format("eu")
        self.log, self.path = write(fleet.home, "runs", ""), write(fleet.home, "size", "")
        self.set_size(2)

    def agent(self, agent_id, **kwargs):
        script = (
            'read line; echo "begin $0 $line" >>"$1"; echo "$line" | sed '
            '\'s/.*"desired":\\([0-9]*\\).*/{"replicas":\\1}/\' >"$2.$0"; mv "$2.$0" "$2"'
        )
        os.symlink(self.path, os.path.join(self.fleet.home, agent_id + ".observed"))
        return self.fleet.agent(
            agent_id, "eu", **kwargs, hook=("/bin/sh", "-c", script, agent_id, self.log, self.path)
        )

    def put(self, agent_id, **spec):
        self.fleet.regent_json(
            "target",
            "put",
            self.key,
            "-",
            stdin=json.dumps(
                {
                    "min": 1,
                    "max": 50,
                    "hook_timeout": "3s",
                    "actuator": {"agent": agent_id},
                    "settings": {"progress_deadline": "1s"},
                    **spec,
                }
            ),
        )

    def set_size(self, size):
        os.replace(write(self.fleet.home, "size.new", json.dumps({"replicas": size})), self.path)

    def size(self):
        with open(self.path, encoding="utf-8") as file:
            return json.load(file)["replicas"]

    def wait_run(self, agent_id, size):
        wait_until(
            lambda: [run[::2] for run in hook_runs(self.log, "begin")][-1:] == [(agent_id, size)]
            and self.size() == size,
            60,
            lambda: f"{agent_id} sets {size}: {hook_runs(self.log, 'begin')}",
        )

    def tokens(self):
        with open(self.log, encoding="utf-8") as file:
            return [json.loads(line.split(" ", 2)[2])["token"] for line in file]


def test_former_actuator_that_is_cut_off_stops_scaling(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1s")
    platform = Platform(fleet)
    old = platform.agent("n1", proxied=True)
    platform.agent("n2")
    platform.put("n1", min=3)
    platform.wait_run("n1", 3)
    for proxy in old.proxies.values():
        proxy.blackhole()
    platform.put("n2", min=12)
    platform.wait_run("n2", 12)
    assert old.metric("regent_agent_leases") == 0
    assert_always(lambda: platform.size() == 12, 3, "the former actuator leaves the size alone")
    assert platform.tokens() == sorted(platform.tokens())


def test_size_set_during_an_outage_is_kept_and_adopted(make_fleet):
    fleet = make_fleet(1, *FAST_OPTIONS)
    platform = Platform(fleet)
    agent = platform.agent("n1")
    platform.put("n1", min=6)
    platform.wait_run("n1", 6)
    agent.wait_metric("regent_agent_leases", lambda count: count == 1)
    fleet.any().kill()
    agent.wait_metric("regent_agent_leases", lambda count: count == 0)
    platform.set_size(15)
    agent.wait_log("size was changed while this agent had no lease")
    fleet.start()
    platform.wait_run("n1", 15)
    assert row(fleet, "eu")["desired"] == 15
    sizes = [size for _, _, size in hook_runs(platform.log, "begin")]
    assert sizes == sorted(sizes)


def test_fencing_token_increases_after_state_is_lost(make_fleet, tmp_path):
    fleet = make_fleet(1, *FAST_OPTIONS)
    platform, controller, backup = Platform(fleet), fleet.any(), str(tmp_path / "backup")
    for agent_id in ("n1", "n2"):
        platform.agent(agent_id)
    platform.put("n1", min=3)
    platform.wait_run("n1", 3)
    assert fleet.regent("cluster", "backup", backup).code == OK
    for size in range(4, 30):  # The revisions of the move are far beyond the backup.
        platform.put("n2", min=3, max=size)
    # The former actuator reports that it has stopped, so its lease need not expire.
    platform.put("n2", min=5, hook_timeout="10m")
    platform.wait_run("n2", 5)
    platform.put("n1", min=6)
    platform.wait_run("n1", 6)
    controller.stop()
    shutil.rmtree(controller.folder)
    controller.init()
    fleet.start()
    assert fleet.regent("cluster", "restore", backup, "--yes").code == OK
    before = platform.tokens()
    resize(fleet, "eu", 7)
    platform.wait_run("n1", 7)
    assert platform.tokens() == sorted(platform.tokens()) and platform.tokens()[-1] > before[-1]


def test_restore_discards_the_size_that_a_new_cluster_has_decided(make_fleet, tmp_path):
    fleet = make_fleet(1, *FAST_OPTIONS)
    platform, controller, backup = Platform(fleet), fleet.any(), str(tmp_path / "backup")
    agent = platform.agent("n1")
    platform.put("n1", min=8)
    platform.wait_run("n1", 8)
    platform.put("n1")
    assert fleet.regent("cluster", "backup", backup).code == OK
    controller.stop()
    shutil.rmtree(controller.folder)
    controller.init()
    fleet.start()
    agent.wait_log("the controllers have formed a new cluster")
    # The agent does not follow this cluster, but still reports to it.
    platform.put("n1")
    wait_until(lambda: row(fleet, "eu")["desired"] == 8, 20, "the new cluster finds the size")
    platform.put("n1", max=6)
    wait_until(lambda: row(fleet, "eu")["desired"] == 6, 20, "the new cluster lowers it")
    n_runs = len(hook_runs(platform.log, "begin"))
    assert fleet.regent("cluster", "restore", backup, "--yes").code == OK
    assert row(fleet, "eu")["desired"] == 8
    platform.put("n1", min=9)
    platform.wait_run("n1", 9)
    assert min(size for _, _, size in hook_runs(platform.log, "begin")[n_runs:]) >= 8


def test_fencing_token_increases_after_a_clock_is_set_back(make_fleet, tmp_path):
    """Each step has a new leader and a new agent, so neither knows the earlier tokens."""
    ahead = skewed_clock("+1h")
    fleet = make_fleet(3, *FAST_OPTIONS)
    platform, survivor, backup = Platform(fleet), fleet.any(), str(tmp_path / "backup")

    def stop():
        for controller in fleet.controllers.values():
            if controller.is_running():
                controller.stop()

    def restart(env, erase=False):
        stop()
        for controller in fleet.controllers.values():
            controller.env = env
            if erase:
                shutil.rmtree(controller.folder)
                controller.init()
        fleet.start()

    def scale_with_new_agent(size):
        before, agent = platform.tokens(), platform.agent(f"n{size}")
        platform.put(agent.id, min=size, hook_timeout="1s")
        platform.wait_run(agent.id, size)
        assert platform.tokens()[-1] > max(before, default=0)
        agent.stop()

    restart(ahead, erase=True)
    scale_with_new_agent(3)
    restart({})
    scale_with_new_agent(4)
    fleet.wait_converged()
    stop()
    subprocess.run(
        [survivor.argv[0], "recover", *survivor.argv[1:]],
        check=True,
        capture_output=True,
        timeout=60,
    )
    survivor.start()
    fleet.leader()
    fleet.regent_json("cluster", "backup", backup)
    scale_with_new_agent(5)
    restart({}, erase=True)
    assert fleet.regent("cluster", "restore", backup, "--yes").code == OK
    scale_with_new_agent(6)
