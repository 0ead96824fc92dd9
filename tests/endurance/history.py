"""Reads a recorded run, and prints it as one timeline for the person on call.

    tests/lib/py tests/endurance/history.py FOLDER
"""
import bisect
import collections
import json
import operator
import pathlib
import re
import sys
import types

from shop import NODES, SLO_S

Interval = collections.namedtuple("Interval", "name begin end")
LogLine = collections.namedtuple("LogLine", "time host text")
TIME = operator.attrgetter("time")


def between(rows, begin, end):
    """Returns the rows of an interval, from a list that is sorted by time."""
    first, last = (bisect.bisect_left(rows, time, key=TIME) for time in (begin, end))
    return rows[first:last]


def short_name(key):
    """Returns eu/web for eu/shop/pool/web, and eu/circuit/payments for that circuit."""
    return re.sub(r"/(shop|orders)/(pool/|worker/)?", "/", key)


def label(problem):
    """Returns a text such as `target_at_max us/web` for a problem or an incident."""
    return f"{problem['type']} {short_name(problem.get('key', ''))}".strip()


def is_harmed(call):
    return not call.ok or (call.path != "/chat" and call.seconds > SLO_S)


class History:
    """The rows of a run's files. Each row has a `time` in seconds since the epoch."""

    def __init__(self, folder):
        self.folder = pathlib.Path(folder)
        self.notes, self.statuses = self.read("notes"), self.read("status")
        self.notifications, self.mailings = self.read("notifications"), self.read("mailings")
        self.calls = {region: self.read(f"calls-{region}") for region in NODES}
        self.decisions = self.read("decisions")
        for decision in self.decisions:
            decision.time /= 1e9
        self.begin, self.end = self.notes[0].time, self.statuses[-1].time
        starts = [note for note in self.notes if note.period]
        ends = [note.time for note in starts[1:]] + [self.end]
        self.periods = [Interval(note.period, note.time, end) for note, end in zip(starts, ends)]

    def read(self, name):
        lines = (self.folder / f"{name}.jsonl").read_text().split("\n")[:-1]
        return sorted((types.SimpleNamespace(**json.loads(line)) for line in lines), key=TIME)

    def clock(self, time):
        return "%d:%02d" % divmod(max(time - self.begin, 0), 60)

    def period(self, name):
        """Returns the interval of the period with that first event."""
        return next(period for period in self.periods if period.name == name)

    def size_at(self, name, time):
        """Returns the decided size of a target such as eu/web."""
        decisions = between(self.decisions, 0, time)
        return [each.desired for each in decisions if short_name(each.key) == name][-1]

    def size_changes(self):
        targets = [each for each in self.decisions if each.kind == "target"]
        return [each for each in targets if each.desired != each.before]

    def changes_of(self, name, begin, end):
        changes = between(self.size_changes(), begin, end)
        return [change for change in changes if short_name(change.key) == name]

    def complaints(self):
        """Returns the daemons' warnings and errors, and systemd's reports of their failures."""
        lines = []
        for path in self.folder.glob("*.log"):
            pattern = r"(?m)^([\d.]+) .*?(level=(?:warn|error) .*|Failed with result.*)"
            for time, text in re.findall(pattern, path.read_text()):
                lines.append(LogLine(float(time), path.stem, text))
        return sorted(lines)

    def describe_minutes(self):
        for begin in range(int(self.begin) + 1, int(self.end) - 60, 60):
            parts = []
            for region in NODES:
                calls = between(self.calls[region], begin, begin + 60)
                failed = sum(not call.ok for call in calls)
                slow = sum(map(is_harmed, calls)) - failed
                retried = sum(call.tries > 1 for call in calls)
                harm = f" ({failed} failed, {slow} slow, {retried} retried)"
                parts.append(f"{region} {len(calls) / 60:.0f}/s")
                parts[-1] += harm if failed or slow or retried else ""
            yield begin + 60, "visits", ", ".join(parts)

    def describe_statuses(self):
        previous = None
        for row in self.statuses:
            problems = ", ".join(map(label, row.status.get("problems", [])))
            if (text := f"{row.status.get('health', 'no answer')} {problems}") != previous:
                yield row.time, "status", text
            previous = text

    def describe_decisions(self):
        for each in self.decisions:
            after = each.desired if each.kind == "target" else getattr(each, "state", each.before)
            if after != each.before:
                text = f"{short_name(each.key)} {each.before} -> {after}: {each.reason}"
                yield each.time, "decision", text

    def describe_notifications(self):
        for each in self.notifications:
            detail = f": {each.summary}. {each.cause}" if each.status == "firing" else ""
            yield each.time, each.status.upper(), label(vars(each)) + detail

    def timeline(self):
        rows = [
            *(
                (note.time, "EVENT" if note.period else "operator", note.text)
                for note in self.notes
            ),
            *self.describe_minutes(),
            *self.describe_statuses(),
            *self.describe_decisions(),
            *self.describe_notifications(),
            *self.complaints(),
        ]
        return "".join(f"{self.clock(at):>6} {kind:<8} {text}\n" for at, kind, text in sorted(rows))


if __name__ == "__main__":
    print(History(sys.argv[1]).timeline(), end="")
