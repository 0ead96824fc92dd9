"""The operations of the Raft log, each in a form that a test can repeat on one member."""
import time

import raft_log
from disk_trap import Call
from storage_cluster import SNAPSHOT_ENTRIES, status

LOG, STATE = "raft/log.mdb", "state/db/data.mdb"
SNAPSHOT_SYNC = Call("sync", "raft/snapshot-N.new")
COMMIT = Call("sync", LOG), Call("dsync-write", LOG)
# A leader does not hand over to a member that has been silent for a few seconds, or that has not
# acknowledged its last entry. On a busy machine, either can happen before the transfer.
TRANSFER_S = 15


def depose(cluster, leader):
    """Leaves `leader` cut off, usually with an entry that the new leader lacks."""
    successor = cluster.others(leader)[0]
    cluster.fleet.isolate(leader, "blackhole")
    cluster.try_write(leader, seconds=0.3)
    cluster.make_leader(successor, among=cluster.others(leader))
    cluster.write(successor)


class Operation:
    """One execution of an operation on `member`. The constructor prepares the cluster."""

    first = "raft/"  # The operation begins with the first call on such a path.
    paths = "raft"  # The calls on these paths belong to it.
    required = COMMIT  # Every execution has these calls.
    message = ""  # The member logs this, unless an unplanned election prevented the operation.
    is_abandoned = False  # The operation has become impossible, and must be prepared again.

    def __init__(self, cluster):
        self.cluster = cluster
        self.member, self.peer, self.third = cluster.members

    def lead(self, member):
        """Makes `member` the leader, and returns the index that all members have applied."""
        self.cluster.make_leader(member)
        return self.cluster.wait_converged()

    def begin(self):
        """Starts the operation, once the disk calls are being recorded."""

    def advance(self, calls):
        """Continues the operation, and returns True once it has ended. It may block."""
        raise NotImplementedError

    def record_promises(self):
        """Notes what the member has promised its peers, before the links are healed."""

    def check(self, log):
        """Checks that the stopped member's raft_log.Log keeps these promises."""


class FollowerAppend(Operation):
    """The third member is cut off, so the write needs this member's copy."""

    paths = "raft|state|acked"
    required = *COMMIT, Call("sync", STATE, 2), Call("sync", "acked")

    def __init__(self, cluster):
        super().__init__(cluster)
        self.leader = self.choose_leader()
        self.old_index = self.lead(self.leader)
        cluster.fleet.isolate(self.third, "blackhole")
        self.is_acknowledged, self.promised_index = False, 0

    def choose_leader(self):
        return self.peer

    def advance(self, calls):
        # The first save of `acked` creates the file. Only a later one has the required call.
        if not self.is_acknowledged or Call("sync", "acked.new") in calls:
            self.is_acknowledged |= bool(self.cluster.try_write(self.leader))
        return self.is_acknowledged and set(self.required) <= set(calls)

    def record_promises(self):
        if self.is_acknowledged:
            self.promised_index = self.old_index + 1

    def check(self, log):
        assert log.next > self.promised_index, "the log lacks an acknowledged entry"


class LeaderAppend(FollowerAppend):
    def choose_leader(self):
        return self.member


class Truncation(Operation):
    """A former leader commits the new term, and then removes an entry."""

    required = *COMMIT, Call("sync", LOG, 2)
    message = raft_log.TRUNCATED

    def __init__(self, cluster):
        super().__init__(cluster)
        self.lead(self.member)
        depose(cluster, self.member)
        self.index = cluster.wait(lambda: status(self.peer), "the leader responds")["applied"]

    def begin(self):
        self.cluster.heal()

    def advance(self, calls):
        return status(self.member).get("applied", 0) >= self.index


class Vote(Operation):
    """The third member cannot reach the leader, so it needs this member's vote to succeed it."""

    def __init__(self, cluster):
        super().__init__(cluster)
        self.lead(self.peer)
        self.candidate = self.prepare_candidate()
        self.old_term = max(cluster.roles(member)[-1].term for member in cluster.members)
        self.term, self.deadline = 0, time.monotonic() + TRANSFER_S

    def prepare_candidate(self):
        self.third.proxies[self.peer.id].blackhole()
        return self.third

    def advance(self, calls):
        if self.cluster.try_transfer(self.candidate):
            return True
        self.is_abandoned = time.monotonic() > self.deadline
        return self.is_abandoned

    def record_promises(self):
        self.member.wait_log_written()
        roles = self.cluster.roles(self.member) + self.cluster.roles(self.third)
        terms = [role.term for role in roles if role.leader_id == self.candidate.id]
        self.term = min((term for term in terms if term > self.old_term), default=0)

    def check(self, log):
        has_vote = (log.term, log.voted_for) == (self.term, self.candidate.id)
        assert has_vote or log.term > self.term, f"the vote of term {self.term} is lost"


class Campaign(Vote):
    """This member succeeds the leader. It stores its own vote, and then its first entry."""

    required = *COMMIT, Call("sync", LOG, 2)

    def prepare_candidate(self):
        return self.member


class Snapshot(Operation):
    first = "raft/snapshot"
    required = SNAPSHOT_SYNC, Call("rename", "raft/snapshot-N"), Call("sync", "raft"), *COMMIT

    def __init__(self, cluster):
        super().__init__(cluster)
        self.lead(self.member)
        self.old_index = raft_log.newest_snapshot(self.member.folder)

    def advance(self, calls):
        self.cluster.fill_log(self.member, lambda: calls)
        # The member removes the old file once its log names the new one.
        indexes = raft_log.snapshots(self.member.folder)
        return indexes and self.old_index not in indexes and set(COMMIT) <= set(calls)


class Install(Operation):
    first, paths, message = "raft/snapshot", "raft|state", raft_log.INSTALLED
    required = *Snapshot.required, Call("rename", STATE)

    def __init__(self, cluster):
        super().__init__(cluster)
        self.lead(self.peer)
        cluster.stop(self.member)
        needed = raft_log.read(self.member.folder).next + SNAPSHOT_ENTRIES // 2

        def is_trimmed():
            return raft_log.newest_snapshot(self.peer.folder) >= needed

        cluster.wait(lambda: cluster.fill_log(self.peer, is_trimmed), "the leader trims its log")
        self.index = cluster.wait(lambda: status(self.peer), "the leader responds")["applied"]

    def begin(self):
        self.cluster.start_member(self.member)

    def advance(self, calls):
        return status(self.member).get("applied", 0) >= self.index
