"""Jepsen-style chaos test: clients read and write while members, links and disks fail.

The members are real processes with certificates. The clients' history must be linearizable,
and all members must converge on a state that contains every acknowledged write. Latency is
not checked. The seed determines the faults, the affected members and the durations, but not
the scheduling of the processes.

The members take snapshots as often as they can, and documents.py fills their entries. A run
counts the installed snapshots and the truncations, because it proves little without them.

With --agents, agents and an operator take the place of the clients; see end_to_end.py.
"""
import argparse
import contextlib
import itertools
import os
import pathlib
import random
import re
import shutil
import signal
import sys
import threading
import time

import linearizability
import raft_log
from cluster_run import REQUEST_TIMEOUT_S, Run, Violation
from documents import DocumentClient
from end_to_end import ALL_FAULTS, EndToEndRun
from faults import FAULTS, LOG_FAULTS, RECOVERY_TIMEOUT_S, deposed_leader, new_member
from harness import wire
from harness.fleet import FAST_ELECTION, OK, SLOW, release_ports, wait_until
from linearizability import CONFLICT, DONE, READ, SWAP, UNKNOWN, WRITE, Op

CLIENTS, KEYS = 7, 4
READERS = 2  # Read-only clients, which never wait for a missing leader.
RETRY_TIMEOUT_S = 20  # How long a retrying client tries to learn the outcome of a write.
PAUSE_S = 0.2  # The maximum pause between two operations of a client.
NOT_APPLIED = "BUSY", "NOLEADER", "NOTLEADER"
SNAPSHOT_ENTRIES = 128  # The minimum. A snapshot leaves half as many entries in the log.
STORE_FAULTS = [*FAULTS, *LOG_FAULTS]
EXTRA_TURNS = {new_member: 3, deposed_leader: 1}  # Per round of faults.
REQUIRED_EVENTS = "installed_snapshots", "truncations"  # --hours fails without them.


class Client:
    """Runs operations sequentially and records them in the history."""

    def __init__(self, run, number):
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.run, self.number = run, number
        self.rng = random.Random(f"{run.seed} client {number}")
        self.name, self.sequence = os.urandom(8).hex(), 0
        self.session, self.last_read, self.failure = None, {}, None

    def work(self):
        try:
            while not self.run.stopping.is_set():
                self.step()
                time.sleep(self.rng.random() * PAUSE_S)
        except BaseException as e:  # The main thread raises it.
            self.failure = e

    def step(self):
        if self.rng.random() < 0.05:
            self.disconnect()  # The next request picks a member at random.
        key = self.run.key(self.rng.randrange(KEYS))
        kind = self.rng.choice((READ, READ, WRITE, SWAP, SWAP))
        if self.number < READERS:
            kind = READ
        elif self.rng.random() < 0.1:  # Use a key that no other client writes.
            key, kind = self.run.key(f"{self.number}-{self.sequence}"), WRITE
        if kind == READ:
            self.read(key)
        else:
            self.write(key, kind)

    def request(self, cmd, **args):
        """Returns the response, or {} if the outcome is unknown."""
        try:
            if self.session is None:
                member = self.rng.choice(self.run.controllers())
                self.session = wire.Admin(member.socket, seconds=REQUEST_TIMEOUT_S * SLOW)
            response = self.session.request(
                cmd, timeout_ms=int(REQUEST_TIMEOUT_S * SLOW * 800), **args
            )
        except OSError:
            response = None
        if response is None or response["code"] == "TIMEOUT":
            self.disconnect()
        return response or {}

    def disconnect(self):
        if self.session is not None:
            self.session.socket.close()
        self.session = None

    def record(self, key, kind, begin, **fields):
        self.run.history.append(Op(key=key, kind=kind, begin=begin, client=self.number, **fields))

    def read(self, key):
        begin = time.monotonic_ns()
        response = self.request("target show", key=key)
        code, row = response.get("code"), response.get("result")
        if code not in ("OK", "NOTFOUND"):
            return
        self.last_read[key] = (row["spec"]["max"], row["revision"]) if code == "OK" else (None, 0)
        self.record(key, READ, begin, end=time.monotonic_ns(), value=self.last_read[key][0])

    def write(self, key, kind):
        """Writes with a sequence number, so that retries are applied only once. Half of the
        writes are not retried and may end with an unknown outcome.
        """
        self.sequence += 1
        value = next(self.run.values)
        args = {
            "key": key,
            "spec": {"min": 0, "max": value},
            "client": self.name,
            "seq": self.sequence,
        }
        expected, revision = self.last_read.get(key, (None, 0))
        if kind == SWAP:
            args["if_revision"] = revision
        begin, maybe_applied = time.monotonic_ns(), False
        retry_ns = self.rng.choice((0, RETRY_TIMEOUT_S * SLOW)) * 10**9
        while True:
            response = self.request("target put", **args)
            code, end = response.get("code"), time.monotonic_ns()
            if code in ("OK", "CONFLICT"):
                break
            if code not in (None, "TIMEOUT", *NOT_APPLIED):
                raise Violation(f"{args}: {response}")
            maybe_applied |= code not in NOT_APPLIED
            if end - begin > retry_ns or self.run.stopping.is_set():
                if maybe_applied:
                    self.record(
                        key, kind, begin, end=None, value=value, expected=expected, outcome=UNKNOWN
                    )
                return
            self.disconnect()
            time.sleep(self.rng.random() * PAUSE_S * 4)
        new_revision = response["result"]["revision"] if code == "OK" else 0
        self.record(
            key,
            kind,
            begin,
            end=end,
            value=value,
            expected=expected,
            outcome=DONE if code == "OK" else CONFLICT,
            revision=new_revision,
        )
        self.last_read.pop(key, None)
        if code == "OK":
            self.last_read[key] = value, new_revision


class StoreRun(Run):
    """A run in which clients read and write the replicated store."""

    def __init__(self, seed, log):
        options = "--snapshot-entries", str(SNAPSHOT_ENTRIES), "--scaling-interval", "10m"
        super().__init__(seed, log, (*FAST_ELECTION, *options))
        self.history, self.values = [], itertools.count(1)
        self.documents, self.largest_entry_bytes = DocumentClient(self), 0
        self.n_membership_changes = 0

    @staticmethod
    def key(name):
        return f"eu/chaos/deployment/k{name}"

    # -- Interface for faults -------------------------------------------------

    def start(self, member):
        if not member.is_running():
            self.measure_entries(member)
        super().start(member)

    def add(self, member):
        super().add(member)
        self.n_membership_changes += 1

    def remove(self, member):
        super().remove(member)
        self.n_membership_changes += 1
        self.measure_entries(member)

    def write_without_waiting(self, member):
        """Sends a write that is not part of the history, and ignores its outcome."""
        with contextlib.suppress(OSError), wire.Admin(member.socket) as session:
            session.request("target put", key=self.key("x"), spec={"max": 1}, timeout_ms=200)

    def wait_trimmed(self, member):
        """Waits until the other members have a snapshot, and no entry, after the member's log."""
        others = [c for c in self.controllers() if c is not member]
        needed = max(c.raft_status().get("applied", 0) for c in self.controllers())
        needed += SNAPSHOT_ENTRIES // 2
        wait_until(
            lambda: all(raft_log.newest_snapshot(c.folder) > needed for c in others),
            RECOVERY_TIMEOUT_S,
            f"the other members take a snapshot after entry {needed}",
        )

    # -- Execution ------------------------------------------------------------

    def measure_entries(self, member):
        """Samples the size of the entries in the log of a stopped member."""
        sizes = raft_log.read(member.folder).entry_sizes
        self.largest_entry_bytes = max([self.largest_entry_bytes, *sizes])

    def execute(self, seconds, faults):
        self.fleet.start()
        clients = [*(Client(self, number) for number in range(CLIENTS)), self.documents]
        if seconds is not None:
            faults = [f for f in faults for _ in range(1 + EXTRA_TURNS.get(f.inject, 0))]
        for client in clients:
            client.thread.start()
        for batch in self.schedule(faults, seconds):
            self.inject(batch)
            for client in clients:
                if client.failure is not None:
                    raise client.failure
        self.log("fault injection finished")
        self.wait_healthy()
        self.stopping.set()
        for client in clients:
            client.thread.join()
            if client.failure is not None:
                raise client.failure
        self.fleet.wait_converged(RECOVERY_TIMEOUT_S)
        self.read_final_state()
        self.documents.verify_on_all_members()
        for member in self.controllers():
            member.wait_log_written()
            member.kill()
            self.measure_entries(member)

    @staticmethod
    def rows(member):
        """Returns all targets, or None while there is no leader."""
        result = member.regent("target", "list", "--json")
        return result.json() if result.code == OK else None

    def read_final_state(self):
        """Reads all keys from every member and adds these reads to the history."""
        keys = {op.key for op in self.history}
        for member in self.controllers():
            begin = time.monotonic_ns()
            rows = wait_until(
                lambda member=member: self.rows(member),
                RECOVERY_TIMEOUT_S,
                f"{member.name} lists all targets",
            )
            end = time.monotonic_ns()
            actual = {row["key"]: row["spec"]["max"] for row in rows}
            self.history += [Op(key, READ, begin, end, actual.get(key)) for key in keys]

    def check(self):
        error = linearizability.check(self.history) or self.check_leaders() or self.check_hashes()
        if error:
            raise Violation(error)

    def member_logs(self):
        """Returns the text of each log by its path, including those of removed members."""
        return {
            path: path.read_text(encoding="utf-8", errors="replace")
            for path in pathlib.Path(self.fleet.home).glob("c*.log")
        }

    def check_hashes(self):
        """Checks that no member diverged, which the cluster would repair by the end of the run."""
        paths = [path for path, text in self.member_logs().items() if raft_log.DIVERGED in text]
        return f"{paths[0]} reports a {raft_log.DIVERGED}" if paths else ""

    def check_leaders(self):
        """Checks in the logs that each term had one leader. Returns an error text or ""."""
        leaders = {}
        for path, text in self.member_logs().items():
            for term in re.findall(r"role=leader term=(\d+)", text):
                if leaders.setdefault(term, path) != path:
                    return f"{leaders[term]} and {path} were both leader in term {term}"
        return "" if leaders else "no log records a leader"

    def stats(self):
        writes = [op for op in self.history if op.kind != READ]
        logs = "".join(self.member_logs().values())
        return {
            "operations": len(self.history),
            "acknowledged": sum(op.outcome == DONE for op in writes),
            "unknown": sum(op.outcome == UNKNOWN for op in writes),
            "faults": sum(self.counts.values()),
            "installed_snapshots": logs.count(raft_log.INSTALLED),
            "truncations": logs.count(raft_log.TRUNCATED),
            "membership_changes": self.n_membership_changes,
            "verified_documents": self.documents.n_verified,
            "largest_document_bytes": self.documents.largest_bytes,
            "largest_entry_bytes": self.largest_entry_bytes,
        }

    def save(self, folder):
        super().save(folder)
        linearizability.save(self.history, os.path.join(folder, "history"))


def run_seed(seed, seconds, faults=None, artifacts_dir=None, log=print, kind=StoreRun):
    """Executes one run and returns its statistics, or raises on a violation. The history and
    the logs are saved in `artifacts_dir`.
    """
    log(f"seed {seed}")
    run = kind(seed, log)
    try:
        run.execute(seconds, faults or STORE_FAULTS)
        run.check()
        stats = run.stats()
    except Violation as e:
        run.log(f"VIOLATION: {e}")
        raise
    finally:
        run.stopping.set()
        try:
            if artifacts_dir is not None:
                run.save(artifacts_dir)
        finally:
            run.close()
    log(str(stats))
    return stats


def run_seeds(args, faults, kind):
    """Runs consecutive seeds for args.hours and returns the number of failures."""
    end, seed, failed, total = time.monotonic() + args.hours * 3600, args.seed, 0, {}
    while time.monotonic() < end:
        artifacts_dir = os.path.join(args.keep, str(seed))
        release_ports()
        try:
            stats = run_seed(seed, args.seconds, faults, artifacts_dir, kind=kind)
            for description, n in stats.items():
                combine = max if description.startswith("largest") else sum
                total[description] = combine((total.get(description, 0), n))
            shutil.rmtree(artifacts_dir)
        except Exception as e:
            failed += 1
            print(f"FAILED: seed {seed}, see {artifacts_dir}: {type(e).__name__}: {e}")
        seed += 1
        print(f"{seed - args.seed - failed} passed, {failed} failed: {total}", flush=True)
    missing = [event for event in REQUIRED_EVENTS if kind is StoreRun and not total.get(event)]
    if missing:
        print(f"FAILED: the runs prove too little, because they had no {' and no '.join(missing)}")
    return failed + len(missing)


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument(
        "--agents",
        action="store_true",
        help="check agents and an operator's actions, instead of the store",
    )
    parser.add_argument(
        "--hours", type=float, default=0, help="run consecutive seeds for this many hours"
    )
    parser.add_argument("--seed", type=int, default=1, help="seed of the first run")
    parser.add_argument(
        "--seconds",
        type=float,
        help="duration of fault injection per run (120, or 600 with --agents)",
    )
    parser.add_argument(
        "--once",
        action="store_true",
        help="inject each fault once per run, however long that takes",
    )
    parser.add_argument(
        "--fault",
        action="append",
        metavar="WORDS",
        help="inject only faults whose description contains WORDS",
    )
    parser.add_argument(
        "--without",
        action="append",
        default=[],
        metavar="WORDS",
        help="omit the faults whose description contains WORDS",
    )
    parser.add_argument("--list", action="store_true", help="list the selected faults")
    parser.add_argument(
        "--keep",
        default="chaos",
        metavar="FOLDER",
        help="directory for histories and logs (%(default)s)",
    )
    args = parser.parse_args()
    # Exit through the finally blocks, which stop the members.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    kind, faults, seconds = (
        (EndToEndRun, ALL_FAULTS, 600) if args.agents else (StoreRun, STORE_FAULTS, 120)
    )
    if args.once or args.seconds is None:
        args.seconds = None if args.once else seconds
    faults = [
        f
        for f in faults
        if any(text in f.description for text in args.fault or [""])
        and not any(text in f.description for text in args.without)
    ]
    if not faults:
        parser.error("no fault is selected: see --list")
    if args.list:
        print("\n".join(fault.description for fault in faults))
        return 0
    if args.hours:
        return 1 if run_seeds(args, faults, kind) else 0
    run_seed(args.seed, args.seconds, faults, args.keep, kind=kind)
    return 0


if __name__ == "__main__":
    sys.exit(main())
