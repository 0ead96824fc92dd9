"""Takes the shop through the events, and records what its visitors and its operator see.

    tests/lib/py tests/endurance/record.py ARCHIVE FOLDER [EVENT...]

With EVENT, only the periods that begin with those events follow the start. README.md lists the
events and the recorded files.
"""
import concurrent.futures
import csv
import heapq
import json
import pathlib
import signal
import sys
import threading
import time

from events import PERIODS
from harness.systemd_hosts import Hosts
from shop import CONTROLLERS, HERE, MACHINES, NODES, TOOLS_HOST, Shop

STATUS_INTERVAL_S = 5
SAVE_INTERVAL_S = 60

# One visit stands for this many recorded queries, which gives a region 10 to 30 visits a second.
QUERIES_PER_VISIT = 60

# Each mailing takes one worker five minutes, and leaves the queue empty before the next one.
MAILING_INTERVAL_S, MAILING_JOBS, JOB_S = 12 * 60, 20, 15


class Run:
    """One run. The events act in the main thread, and each periodic task has its own."""

    def __init__(self, shop, folder):
        self.shop, self.folder = shop, folder
        self.load_factors, self.mailing_factor = dict.fromkeys(NODES, 1), 1
        with open(HERE / "data/load.csv", encoding="ascii") as file:
            self.recorded_load = list(csv.DictReader(file))
        self.begin, self.is_over = time.time(), threading.Event()
        self.console_lock = threading.Lock()

    def append(self, name, **row):
        with open(self.folder / f"{name}.jsonl", "a", encoding="utf-8") as file:
            print(json.dumps({"time": time.time(), **row}), file=file)

    def note(self, text, period=None):
        self.append("notes", text=text.strip(), period=period)

    def move_console_from(self, host):
        """Lets the operator leave a controller that is about to stop."""
        with self.console_lock:
            if self.shop.console == host:
                self.shop.console = next(other for other in CONTROLLERS if other != host)

    def set_load(self):
        minute = min(int(time.time() - self.begin) // 60, len(self.recorded_load) - 1)
        for region, queries in self.recorded_load[minute].items():
            rate = int(queries) / QUERIES_PER_VISIT
            self.shop.set_rate(region, rate * self.load_factors[region])

    def send_mailing(self):
        names = [f"{time.time():.0f}-{n}" for n in range(MAILING_JOBS * self.mailing_factor)]
        self.shop.enqueue_mail(names, JOB_S)
        self.append("mailings", jobs=names)

    def save_status(self):
        with self.console_lock:
            text = self.shop.regent("status --json 2>/dev/null", check=False)
        self.append("status", status=json.loads(text or "{}"))

    def save_output(self, name, host, command):
        (self.folder / name).write_text(self.shop.hosts.ssh(host, command, check=False))

    def save_journal(self, host, name):
        command = "journalctl -q -o short-unix -u regentd -u regent-agent"
        self.save_output(f"{name}.log", host, command)

    def save_history(self):
        """Copies the machines' records, so that a run can be reviewed while it continues."""
        for region, node in NODES.items():
            self.save_output(f"calls-{region}.jsonl", node, "cat /var/log/calls.jsonl")
        self.save_output("events", NODES["eu"], "cat /tmp/events 2>/dev/null")
        self.save_output("notifications.jsonl", TOOLS_HOST, "cat /var/log/notif* 2>/dev/null")
        with self.console_lock:
            command = "regent decisions --limit 10000 --json"
            self.save_output("decisions.jsonl", self.shop.console, command)
        for host in *CONTROLLERS, *NODES.values():
            if host in self.shop.hosts.machines:
                self.save_journal(host, host)

    def repeat(self, task, interval_s):
        try:
            task()
            while not self.is_over.wait(interval_s):
                task()
        finally:
            self.is_over.set()  # The failure of a task ends the run.

    def wait_for_minute(self, begin, minute):
        assert not self.is_over.wait(begin + 60 * minute - time.time()), "a periodic task failed"

    def play(self, name):
        """Takes the steps of a period's events in the order of their minutes."""
        period, begin = PERIODS[name], time.time()
        self.note("\n".join(event.function.__doc__ for event in period.events), name)
        steps = [(0, n, event.function(self)) for n, event in enumerate(period.events)]
        while steps:
            minute, n, generator = heapq.heappop(steps)
            self.wait_for_minute(begin, minute)
            if (minute := next(generator, None)) is not None:
                heapq.heappush(steps, (minute, n, generator))
        self.wait_for_minute(begin, period.minutes)

    def play_all(self, names):
        intervals_s = {
            self.set_load: 1,
            self.send_mailing: MAILING_INTERVAL_S,
            self.save_status: STATUS_INTERVAL_S,
            self.save_history: SAVE_INTERVAL_S,
        }
        self.begin = time.time()
        with concurrent.futures.ThreadPoolExecutor(len(intervals_s)) as threads:
            tasks = [threads.submit(self.repeat, *each) for each in intervals_s.items()]
            try:
                for name in names:
                    self.play(name)
            finally:
                self.is_over.set()
                for task in tasks:
                    task.result()


def record(archive, folder, names=tuple(PERIODS)):
    """Records a run in `folder`, which must not exist."""
    folder.mkdir(parents=True)
    with Hosts(*MACHINES, archive=archive) as hosts:
        run = Run(Shop(hosts), folder)
        run.set_load()
        try:
            run.shop.install()
            run.play_all(names)
            for region in NODES:
                run.note(run.shop.regent(f"policy replay --exact --region {region}"))
        finally:
            run.save_history()


if __name__ == "__main__":
    if len(sys.argv) < 3 or not set(sys.argv[3:]) <= set(PERIODS):
        sys.exit(__doc__)
    signal.signal(signal.SIGTERM, signal.default_int_handler)  # This lets the machines be removed.
    selected = ["start", *sys.argv[3:]] if sys.argv[3:] else list(PERIODS)
    record(sys.argv[1], pathlib.Path(sys.argv[2]), selected)
