"""The faults of agents and their surroundings, listed in AGENT_FAULTS. See faults.py."""
import signal

from faults import RECOVERY_TIMEOUT_S, Fault
from harness.tcp_proxy import DOWNSTREAM, UPSTREAM


def killed(run):
    agent = run.pick_agent()
    agent.kill()
    yield
    agent.start()


def stopped(run):
    agent = run.pick_agent()
    run.monitor.steady_size = None  # A clean stop announces that the node's calls have ended.
    agent.stop(RECOVERY_TIMEOUT_S)
    yield
    agent.start()


def paused(run):
    agent = run.pick_agent()
    agent.send(signal.SIGSTOP)
    yield
    agent.send(signal.SIGCONT)


def disk(mode):
    def inject(run):
        agent = run.pick_agent()
        run.set_disk(agent, mode)
        yield
        run.set_disk(agent, "")

    return inject


def cut(run, proxies):
    """Interrupts the links in one or both directions, and heals them after the yield."""
    directions, text = run.rng.choice(
        (
            ((UPSTREAM,), "traffic from the agent is dropped"),
            ((DOWNSTREAM,), "traffic to the agent is dropped"),
            ((UPSTREAM, DOWNSTREAM), "all traffic is dropped"),
            ((), "connections are closed"),
        )
    )
    run.log("  " + text)
    for proxy in proxies:
        if directions:
            proxy.blackhole(*directions)
        else:
            proxy.cut()
    yield
    for proxy in proxies:
        proxy.heal()


def isolated(run):
    yield from cut(run, run.pick_agent().proxies.values())


def link_cut(run):
    agent, member = run.pick_agent(), run.pick_member()
    yield from cut(run, [agent.proxies[member.id]])


def member_unreachable(leader):
    def inject(run):
        member = run.pick_role(leader)
        yield from cut(run, [agent.proxies[member.id] for agent in run.agents()])

    return inject


def dependency_fails(run):
    run.dependency_is_up = False
    yield
    run.dependency_is_up = True


def receiver_fails(run):
    run.receiver.status = 503
    yield
    run.receiver.status = 200


AGENT_FAULTS = [
    Fault(killed, "an agent is killed"),
    Fault(stopped, "an agent is stopped cleanly"),
    Fault(paused, "an agent is frozen"),
    Fault(disk("slow 3000"), "an agent's disk is slow", preload=True),
    Fault(disk("hang"), "an agent's disk hangs", preload=True),
    Fault(isolated, "an agent is cut off from all members"),
    Fault(link_cut, "an agent is cut off from one member"),
    Fault(
        member_unreachable(True),
        "all agents are cut off from the leader",
        exclusive=True,
        long=True,
    ),
    Fault(member_unreachable(False), "all agents are cut off from a follower", exclusive=True),
    Fault(dependency_fails, "a circuit's dependency fails"),
    Fault(receiver_fails, "the webhook receiver fails"),
]
