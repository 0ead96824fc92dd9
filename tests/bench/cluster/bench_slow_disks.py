"""Measures the time to the next write after a fault of the leader, beside etcd, on slow disks.

    bench_slow_disks.py [ROUNDS]

Both clusters have three members with default settings, and take turns. The output has the medians
and the worst cases, as `NAME SECONDS` lines:

  slow_failover   Each sync of each member takes 300 ms, and the leader is killed.
  stalled_leader  The disks are fast, but that of the leader stops responding.

Regent gets its delays from disk_faults.c. etcd does not call the C library, so strace delays its
syncs. A new write starts every 100 ms, so that no client's timeout is a part of the result.
"""
import base64
import concurrent.futures
import contextlib
import json
import os
import statistics
import subprocess
import sys
import tempfile
import time

from harness import wire
from harness.disk_faults import attach, set_disk
from harness.fleet import Fleet, free_port, http_get, wait_until

SYNC_MS = 300
STALL_MS = 60_000
WRITE_INTERVAL_S = 0.1
TIMEOUT_S = 40


class RegentCluster:
    def __init__(self):
        self.fleet = Fleet(3)
        self.members = list(self.fleet.controllers.values())
        for member in self.members:
            attach(member)
        self.fleet.start()

    def leader(self):
        return self.fleet.leader()

    def delay_syncs(self, member, delay_ms):
        set_disk(member, f"sync {delay_ms}")

    def kill(self, member):
        member.kill()

    def try_write(self, member):
        key, spec = f"eu/bench/deployment/t{os.urandom(4).hex()}", {"min": 1, "max": 9}
        with wire.Admin(member.socket, seconds=TIMEOUT_S) as session:
            return (session.request("target put", key=key, spec=spec) or {}).get("code") == "OK"

    def close(self):
        self.fleet.close()


class EtcdCluster:
    """A member is the port for its clients."""

    def __init__(self):
        self.folder = tempfile.TemporaryDirectory()
        self.members = [free_port() for _ in range(3)]
        self.processes, self.tracers = {}, []
        peers = {port: f"http://127.0.0.1:{free_port()}" for port in self.members}
        cluster = ",".join(f"m{port}={url}" for port, url in peers.items())
        for port, peer_url in peers.items():
            url = f"http://127.0.0.1:{port}"
            argv = ["etcd", f"--name=m{port}", f"--data-dir={self.folder.name}/{port}"]
            argv += [f"--listen-peer-urls={peer_url}", f"--initial-advertise-peer-urls={peer_url}"]
            argv += [f"--listen-client-urls={url}", f"--advertise-client-urls={url}"]
            argv += [f"--initial-cluster={cluster}"]
            self.processes[port] = subprocess.Popen(argv, stderr=subprocess.DEVNULL)

    def call(self, member, path, body):
        status, text = http_get(member, path, "POST", json.dumps(body).encode(), TIMEOUT_S)
        return json.loads(text) if status == 200 else None

    def leader(self):
        def leads(member):
            status = self.call(member, "/v3/maintenance/status", {})
            return status and status.get("leader") == status["header"]["member_id"]

        return wait_until(lambda: next(filter(leads, self.members), None), TIMEOUT_S, "a leader")

    def delay_syncs(self, member, delay_ms):
        argv = ["strace", "-f", "-o", os.devnull, "-p", str(self.processes[member].pid)]
        argv += ["-e", "trace=fsync,fdatasync"]
        argv += ["-e", f"inject=fsync,fdatasync:delay_enter={delay_ms * 1000}"]
        self.tracers.append(subprocess.Popen(argv, stderr=subprocess.PIPE))
        assert b"attached" in self.tracers[-1].stderr.readline()

    def kill(self, member):
        self.processes[member].kill()

    def try_write(self, member):
        key = base64.b64encode(os.urandom(6)).decode()
        return self.call(member, "/v3/kv/put", {"key": key, "value": key}) is not None

    def close(self):
        for process in *self.tracers, *self.processes.values():
            process.kill()
            process.wait()
        self.folder.cleanup()


def seconds_until_write(cluster, member):
    """Returns the time until the first acknowledgment, or TIMEOUT_S."""
    began, acknowledged = time.monotonic(), []

    def write():
        with contextlib.suppress(OSError):
            if cluster.try_write(member):
                acknowledged.append(time.monotonic() - began)

    pool = concurrent.futures.ThreadPoolExecutor(int(TIMEOUT_S / WRITE_INTERVAL_S))
    while not acknowledged and time.monotonic() - began < TIMEOUT_S:
        pool.submit(write)
        time.sleep(WRITE_INTERVAL_S)
    pool.shutdown(wait=False)
    return min(acknowledged, default=TIMEOUT_S)


def slow_failover(cluster, leader, follower):
    for member in cluster.members:
        cluster.delay_syncs(member, SYNC_MS)
    wait_until(lambda: cluster.try_write(follower), TIMEOUT_S, "a slow write")
    cluster.kill(leader)


def stalled_leader(cluster, leader, _follower):
    cluster.delay_syncs(leader, STALL_MS)


def measure(kind, fault):
    with contextlib.closing(kind()) as cluster:
        leader = cluster.leader()
        follower = next(member for member in cluster.members if member != leader)
        wait_until(lambda: cluster.try_write(follower), TIMEOUT_S, "a first write")
        fault(cluster, leader, follower)
        return seconds_until_write(cluster, follower)


def main(rounds=7):
    for fault in slow_failover, stalled_leader:
        pairs = [
            (measure(RegentCluster, fault), measure(EtcdCluster, fault)) for _ in range(int(rounds))
        ]
        for suffix, times in zip(("", ".etcd"), zip(*pairs)):
            print(f"{fault.__name__}{suffix} {statistics.median(times):.2f}")
            print(f"{fault.__name__}{suffix}.max {max(times):.2f}", flush=True)


if __name__ == "__main__":
    main(*sys.argv[1:])
