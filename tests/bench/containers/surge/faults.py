"""The faults of the scenarios. Each coroutine lasts for the event of a trial."""
import asyncio
import signal

from compose import GATEWAY
from harness.fleet import wait_until
from harness.namespaces import CGROUPS
from surge.scenarios import need

REMOVALS, REMOVALS_AT_ONCE = 100, 10


async def outage(trial):
    """The database refuses connections, so every call fails at once."""
    database, port = trial.database, trial.environment["DATABASE_PORT"]
    database.server.close()
    await asyncio.sleep(trial.twin.event_s)
    database.server = await asyncio.start_server(database.query, GATEWAY, port)


async def saturation(trial):
    """The database has few slots. If a step has overloaded it, it keeps that limit afterward."""
    trial.database.is_saturated = True
    await asyncio.sleep(trial.twin.event_s)
    trial.database.is_saturated = trial.twin.load > 1


async def stall(trial):
    """Clients and replicas freeze, unknown to Docker. The clients then send all overdue calls."""
    replicas = await asyncio.to_thread(trial.platform.addresses, trial.name)

    def set_state(state):
        for replica in replicas:
            (CGROUPS / "freezer/docker" / replica / "freezer.state").write_text(state)
        trial.is_frozen = state == "FROZEN"

    set_state("FROZEN")
    await asyncio.sleep(trial.twin.event_s)
    set_state("THAWED")


async def stall_with_proxy(trial):
    """The proxy freezes too, so its reports are late."""
    proxy = trial.platform.proxies[trial.name].process
    proxy.send(signal.SIGSTOP)
    await stall(trial)
    proxy.send(signal.SIGCONT)


async def removals(trial):
    """Containers are added, and are removed as soon as each of them has served a call."""
    base = need(1)
    for added in range(REMOVALS_AT_ONCE, REMOVALS + 1, REMOVALS_AT_ONCE):
        await trial.scale(base + REMOVALS_AT_ONCE, "addition")
        await asyncio.to_thread(
            wait_until, lambda: len(trial.first_served) == base + added, 120, "all serve calls"
        )
        await trial.scale(base, "removal")
        await asyncio.to_thread(
            wait_until, lambda: len(trial.platform.containers(trial.name)) == base, 120, "removals"
        )


async def replaced_proxy(trial):
    """One of the ingress's pods is deleted at the moment of the step."""
    await asyncio.gather(
        asyncio.to_thread(trial.platform.replace_proxy), asyncio.sleep(trial.twin.event_s)
    )


FAULTS = {
    each.__name__: each
    for each in (outage, saturation, stall, stall_with_proxy, removals, replaced_proxy)
}
