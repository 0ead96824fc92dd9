"""A cluster whose members have volumes that can lose power, and the checks of its durability."""
import contextlib
import itertools
import os
import re
import subprocess
from typing import NamedTuple

import raft_log
from cluster_run import EXIT_RESTART
from disk_trap import Trap
from harness import wire
from harness.disk_faults import LIBRARY, set_disk
from harness.fleet import FAST_ELECTION, SLOW, Fleet, wait_until
from power_loss import Volume

TIMEOUT_S = 120  # Generous for busy machines; only a failing test waits this long.
REQUEST_TIMEOUT_S = 3
SNAPSHOT_ENTRIES = 128  # The minimum. A snapshot leaves half as many entries in the log.
KEY_PREFIX = "eu/chaos/deployment/"
# A member logs these if it has lost or changed data, which its peers would then repair.
DAMAGE = re.compile(f".*({raft_log.DIVERGED}|resynchroniz|damaged|became unavailable).*")


class Role(NamedTuple):
    term: int
    is_leader: bool
    leader_id: int


def request(member, cmd, seconds=REQUEST_TIMEOUT_S, /, **args):
    """Returns the response, or {} if there is none after `seconds`."""
    try:
        with wire.Admin(member.socket, seconds=REQUEST_TIMEOUT_S * SLOW) as session:
            session.socket.settimeout(seconds * SLOW)
            return session.request(cmd, timeout_ms=int(seconds * SLOW * 1000), **args) or {}
    except OSError:
        return {}


def status(member):
    """Returns the member's own status, or {}. It blocks if the member cannot reach its leader."""
    return request(member, "status", 1).get("result") or {}


class StorageCluster:
    """Members behind proxies, and the writes that they have acknowledged."""

    def __init__(self, size):
        options = "--snapshot-entries", str(SNAPSHOT_ENTRIES), "--scaling-interval", "10m"
        self.fleet = Fleet(size, *FAST_ELECTION, *options, "--db-max-size", "16MiB")
        self.members = list(self.fleet.controllers.values())
        self.volumes, self.exiting = {}, None
        self.start_offsets, self.verified_offsets = {}, {}  # In each member's log.
        self.acknowledged, self.values = {}, itertools.count(1)  # The last value of each key.
        for member in self.members:
            volume = self.volumes[member] = Volume(member.folder + "-volume")
            member.folder = str(volume.path / "lib" / "regent")  # `regentd init` creates both.
            member.env = {**volume.env, "LD_PRELOAD": LIBRARY, "CHAOS_DISK": f"{volume.path}.mode"}
            member.join(self.members)

    def start_init(self, member):
        argv = [member.argv[0], "init", *member.argv[1:]]
        return subprocess.Popen(argv, env={**os.environ, **member.env}, stdout=subprocess.DEVNULL)

    def start(self):
        for member in self.members:
            assert self.start_init(member).wait(TIMEOUT_S) == 0
        self.fleet.add_proxies()
        self.verify(leader=self.members[0])
        return self

    def start_member(self, member):
        """Starts the member, unless it has been started."""
        if member.process is None:
            exists = os.path.exists(member.log)
            self.start_offsets[member] = os.path.getsize(member.log) if exists else 0
            member.start(wait=False)

    def close(self):
        print(self.fleet.logs())  # pytest shows this only if the test fails.
        self.fleet.close()

    def others(self, *excluded):
        return [member for member in self.members if member not in excluded]

    def wait(self, condition, description):
        """Waits like wait_until(), but fails at once if a member exits."""

        def check():
            for member in self.others(self.exiting):
                assert member.process is None or member.is_running(), self.describe_exit(member)
            return condition()

        return wait_until(check, TIMEOUT_S, description)

    @contextlib.contextmanager
    def may_exit(self, member):
        """Exempts a member from the check of wait()."""
        self.exiting = member
        yield
        self.exiting = None

    @staticmethod
    def describe_exit(member):
        return f"{member.name} {member.describe_state()}: {member.log_text()[-600:]}"

    # -- Faults ---------------------------------------------------------------

    @contextlib.contextmanager
    def trap(self, member, target=None, first=""):
        trap = Trap(member.env["CHAOS_DISK"], member.folder, target, first)
        set_disk(member, "trap")
        try:
            yield trap
        finally:
            set_disk(member, "")
            trap.close()

    def stop(self, member, power_loss=False):
        """Kills the member, unless it has exited on a storage error."""
        code = member.process and member.process.poll()
        assert code in (None, EXIT_RESTART), self.describe_exit(member)
        member.kill()
        if power_loss:
            self.volumes[member].lose_power()
        else:
            self.volumes[member].keep_power()

    def heal(self):
        for proxy in self.fleet.proxies:
            proxy.heal()

    # -- Requests -------------------------------------------------------------

    def try_write(self, member, seconds=REQUEST_TIMEOUT_S, name=None):
        """Writes a new value, by default to a new key. Returns True if that is acknowledged."""
        value = next(self.values)
        key = f"{KEY_PREFIX}k{name or value}"
        response = request(member, "target put", seconds, key=key, spec={"min": 0, "max": value})
        if response.get("code") == "OK":
            self.acknowledged[key] = value
        return response.get("code") == "OK"

    def write(self, member):
        self.wait(lambda: self.try_write(member), f"{member.name} acknowledges a write")

    def fill_log(self, member, is_full):
        """Overwrites one key until is_full(), which it returns. It ends early at a write with an
        unknown outcome, which could undo a later one.
        """
        name = next(self.values)
        for _ in range(2 * SNAPSHOT_ENTRIES):
            if is_full() or not self.try_write(member, name=name):
                break
        return is_full()

    def try_transfer(self, member, among=None):
        """Requests that the leader hand over to `member`. Returns True if that member leads."""
        roles = {m: self.roles(m)[-1] for m in among or self.members if m.is_running()}
        leader = max(roles, key=roles.get)
        if roles[leader].is_leader and leader is not member:
            request(leader, "cluster transfer-leader", 0.1, member=member.id)
        return roles[leader].is_leader and leader is member

    def make_leader(self, member, among=None):
        self.wait(lambda: self.try_transfer(member, among), f"{member.name} leads")

    def wait_converged(self):
        """Waits until all members have the same leader and state, and returns its index."""

        def common_state():
            states = [status(member) for member in self.members]
            fields = "leader", "term", "applied", "hash"
            is_equal = len({tuple(map(state.get, fields)) for state in states}) == 1
            return is_equal and states[0].get("leader") and states[0]

        return self.wait(common_state, lambda: str(list(map(status, self.members))))["applied"]

    # -- Checks ---------------------------------------------------------------

    def recent_log(self, member):
        """Returns what the member has logged since the last verify()."""
        with open(member.log, "rb") as file:
            file.seek(self.verified_offsets.get(member, 0))
            return file.read().decode(errors="replace")

    def roles(self, member):
        """Returns the roles that the current process has logged. Unlike status(), this works
        during any fault.
        """
        with open(member.log, "rb") as file:
            file.seek(self.start_offsets[member])
            found = re.findall(rb"role=(\w+) term=(\d+) leader=(\d+)", file.read())
        roles = [Role(int(term), role == b"leader", int(leader)) for role, term, leader in found]
        return [Role(0, False, 0), *roles]

    def read_all(self, member):
        """Returns the values of all keys with a linearizable read, or None."""
        values, page = {}, {}
        while (response := request(member, "target list", **page)).get("code") == "OK":
            values.update((row["key"], row["spec"]["max"]) for row in response["result"])
            if not response.get("next"):
                return values
            page = {"cursor": response["next"]}
        return None

    def verify(self, leader):
        """Starts the stopped members, lets `leader` lead, and checks that nothing was lost."""
        for member in self.members:
            self.start_member(member)
        self.wait_converged()  # A transfer to a member that is behind takes 3 s to fail.
        self.make_leader(leader)
        self.write(leader)
        for member in self.members:
            values = self.wait(lambda: self.read_all(member), f"{member.name} lists the keys")
            # A later write with an unknown outcome may have raised a value.
            lost = {k: v for k, v in self.acknowledged.items() if values.get(k, 0) < v}
            assert not lost, f"{member.name} lacks acknowledged writes"
        self.wait_converged()
        for member in self.members:
            member.wait_log_written()
            text = self.recent_log(member)
            assert not (match := DAMAGE.search(text)), f"{member.name}: {match[0]}"
            self.verified_offsets[member] = self.verified_offsets.get(member, 0) + len(
                text.encode()
            )
