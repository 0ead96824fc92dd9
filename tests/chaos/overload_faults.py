"""The faults that make something slow instead of dead, listed in OVERLOAD_FAULTS. See faults.py."""
import signal
import threading

from faults import Fault
from harness.tcp_proxy import DOWNSTREAM, UPSTREAM


def agent_links(run):
    """Returns the links of one agent or of all, in one direction or in both."""
    agents = run.agents() if run.rng.random() < 0.5 else [run.pick_agent()]
    directions, text = run.rng.choice(
        (((UPSTREAM,), "from"), ((DOWNSTREAM,), "to"), ((UPSTREAM, DOWNSTREAM), "from and to"))
    )
    run.log(f"  traffic {text} {', '.join(agent.id for agent in agents)}")
    return [proxy.links[d] for a in agents for proxy in a.proxies.values() for d in directions]


def degraded_links(setting, values):
    def inject(run):
        links, value = agent_links(run), run.rng.choice(values)
        run.log(f"  {setting} is {value}")
        for link in links:
            setattr(link, setting, value)
        yield
        for link in links:
            setattr(link, setting, 0)

    return inject


def throttled(pick, cycles):
    """Stops and continues a process in turns. The kernel enforces a CPU quota in the same way,
    but a cgroup would need privileges.
    """

    def inject(run):
        daemon, (stopped_s, running_s) = pick(run), run.rng.choice(cycles)
        process, repaired = daemon.process, threading.Event()

        def cycle():
            while not repaired.wait(running_s) and not run.stopping.is_set():
                process.send_signal(signal.SIGSTOP)
                repaired.wait(stopped_s)
                process.send_signal(signal.SIGCONT)

        run.log(f"  it stops for {stopped_s} s after every {running_s} s")
        run.throttled.add(daemon.id)
        thread = threading.Thread(target=cycle, daemon=True)
        run.threads.append(thread)
        thread.start()
        yield
        repaired.set()
        thread.join()
        run.throttled.discard(daemon.id)

    return inject


def pick_leader(run):
    return run.pick_role(leader=True)


def pick_agent(run):
    return run.pick_agent()


LATENCIES_S = 0.7, 2, 4, 12
BANDWIDTHS = 500, 1000, 2000  # Bytes per second.
# Each is (seconds stopped, seconds running). The quotas are 0.5% to 2% of a CPU.
QUOTAS = (0.1, 0.002), (0.4, 0.002), (0.9, 0.005)
PAUSES = (1.2, 7), (3, 5), (8, 8)

OVERLOAD_FAULTS = [
    Fault(degraded_links("latency_s", LATENCIES_S), "agents' links are slow", long=True),
    Fault(degraded_links("bytes_per_s", BANDWIDTHS), "agents' links are narrow", long=True),
    Fault(throttled(pick_leader, QUOTAS), "the leader has a CPU quota", exclusive=True, long=True),
    Fault(throttled(pick_leader, PAUSES), "the leader has short pauses", exclusive=True, long=True),
    Fault(throttled(pick_agent, QUOTAS), "an agent has a CPU quota", long=True),
    Fault(throttled(pick_agent, PAUSES), "an agent has short pauses", long=True),
]
