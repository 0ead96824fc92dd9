"""A client of the chaos test that writes large documents, and verifies every byte of them.

A member uploads a document in chunks of 64 KiB, and batches concurrent chunks into one entry.
Bursts of writes therefore fill entries up to their limit, STATE_ENTRY_MAX. Each burst is read
back and deleted before the next one, so that snapshots stay cheap.
"""
import base64
import concurrent.futures
import json
import random
import threading

from cluster_run import Violation
from faults import RECOVERY_TIMEOUT_S
from harness import wire
from harness.fleet import SLOW, wait_until

DOCUMENT_BYTES = 512 << 10  # The maximum.
BURST_DOCUMENTS = 6
BURST_PAUSE_S = 8
TIMEOUT_S = 10


def request(member, cmd, path, body=b"", **args):
    """Returns the response to a command on a document, or {} if there is none."""
    try:
        with wire.Admin(member.socket, seconds=TIMEOUT_S * SLOW) as session:
            timeout_ms = int(TIMEOUT_S * SLOW * 800)
            return session.request(cmd, body, timeout_ms=timeout_ms, path=path, **args) or {}
    except OSError:
        return {}


class DocumentClient:
    def __init__(self, run):
        self.thread = threading.Thread(target=self.work, daemon=True)
        self.run, self.rng = run, random.Random(f"{run.seed} documents")
        self.written, self.acknowledged = {}, set()  # The content by path, and paths.
        self.n_verified, self.largest_bytes, self.failure = 0, 0, None

    def work(self):
        try:
            while True:
                self.write_burst()
                if self.run.stopping.wait(BURST_PAUSE_S):
                    return
                for path in list(self.written):
                    member = random.choice(self.run.controllers())
                    if self.verify(member, path):
                        self.delete(member, path)
        except BaseException as e:  # The main thread raises it.
            self.failure = e

    def write_burst(self):
        paths = [f"d{next(self.run.values)}" for _ in range(BURST_DOCUMENTS - len(self.written))]
        for path in paths:
            size = min(self.rng.randrange(2, DOCUMENT_BYTES * 5 // 4), DOCUMENT_BYTES)
            text = base64.b64encode(self.rng.randbytes(size)).decode()
            self.written[path] = text[: size - len('""')]
        with concurrent.futures.ThreadPoolExecutor(BURST_DOCUMENTS) as pool:
            list(pool.map(self.write, paths))

    def write(self, path):
        member = random.choice(self.run.controllers())
        body = json.dumps(self.written[path]).encode()
        if request(member, "data put", path, body).get("code") == "OK":
            self.acknowledged.add(path)

    def verify(self, member, path):
        """Returns False if the member does not respond. Raises if the document is wrong."""
        response = request(member, "data show", path)
        if response.get("code") == "NOTFOUND" and path in self.acknowledged:
            raise Violation(f"{member.name} lacks the acknowledged document {path}")
        if response.get("code") != "OK":
            return response.get("code") == "NOTFOUND"
        content = response["result"].get("document")
        if content is None and path not in self.acknowledged:
            return True
        if content != self.written[path]:
            raise Violation(f"{member.name} has wrong content in the document {path}")
        self.n_verified += 1
        self.largest_bytes = max(self.largest_bytes, len(content) + len('""'))
        return True

    def delete(self, member, path):
        self.acknowledged.discard(path)
        if request(member, "data delete", path, purge=True).get("code") in ("OK", "NOTFOUND"):
            del self.written[path]

    def verify_on_all_members(self):
        for member in self.run.controllers():
            for path in self.written:
                wait_until(
                    lambda: self.verify(member, path),
                    RECOVERY_TIMEOUT_S,
                    f"{member.name} returns the document {path}",
                )
