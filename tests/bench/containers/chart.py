"""Draws the load, the size and the client's view of one service over time, as SVG."""
import collections
import itertools
import math

from case import LINE_S
from schedule import SLO_S
from workload import between

WIDTH, LEFT, RIGHT, TOP = 900, 50, 880, 80  # pixels
PANEL_HEIGHT, PANEL_GAP = 95, 38
COLORS = "#0969da", "#d1600a", "#8250df"  # of the service and of its twins
REFERENCE = "#57606a"  # The color of the need and the SLO, which are dashed.
TWIN_LABELS = {"hpa": "HPA", "fixed": "fixed size"}
TITLES = {"cpu": "A CPU-bound service under Regent, and a copy of it under the Kubernetes HPA"}

Line = collections.namedtuple("Line", "label color points")


def text(x, y, content, attributes=""):
    return f'<text x="{x:.0f}" y="{y:.0f}" {attributes}>{content}</text>'


def axis_maximum(value):
    """Returns a round number that is at least `value`, and whose half is round too."""
    unit = 10 ** math.floor(math.log10(max(value, 1)))
    return next(n * unit for n in (1, 2, 3, 4, 6, 8, 10) if n * unit >= value)


def panels(case, begin, end):
    """Returns the lines of each panel by its title."""
    sizes, latencies, failures = [], [], []
    for workload, color in zip(case.workloads, COLORS):
        label = TWIN_LABELS.get(workload.name, "Regent")
        calls = [(at, workload.summary(at, at + LINE_S)) for at in range(begin, end, LINE_S)]
        counts = [(size.time, size.replicas) for size in between(workload.sizes, begin, end)]
        sizes.append(Line(label, color, counts))
        latencies.append(Line(label, color, [(at, each.p99_s) for at, each in calls]))
        failures.append(Line(label, color, [(at, each.failed_percent) for at, each in calls]))
    demands = between(case.demands, begin, end)
    return {
        "Calls per second": [Line("", COLORS[0], [(d.time, d.rate) for d in demands])],
        "Replicas": [*sizes, Line("need", REFERENCE, [(d.time, d.need) for d in demands])],
        "p99 at the client (s)": [*latencies, Line("SLO", REFERENCE, [(begin, SLO_S)])],
        "Failed calls (%)": failures,
    }


def draw_panel(title, lines, top, x_of):
    maximum = axis_maximum(max(value for line in lines for _, value in line.points))

    def y_of(value):
        return round(top + PANEL_HEIGHT * (1 - value / maximum), 1)

    legend = "".join(f'<tspan dx="14" fill="{line.color}">{line.label}</tspan>' for line in lines)
    yield text(LEFT, top - 9, f'<tspan font-weight="bold">{title}</tspan>{legend}')
    for value in 0, maximum / 2, maximum:
        yield f'<path d="M{LEFT} {y_of(value)}H{RIGHT}" stroke="#d0d7de"/>'
        yield text(LEFT - 6, y_of(value) + 4, f"{value:g}", 'text-anchor="end"')
    for line in reversed(lines):
        changes = [next(same) for _, same in itertools.groupby(line.points, lambda p: p[1])]
        steps = "".join(f"H{x_of(at)}V{y_of(value)}" for at, value in changes[1:])
        style = 'stroke-dasharray="5 3"' if line.color == REFERENCE else 'stroke-width="1.8"'
        yield (
            f'<path d="M{LEFT} {y_of(changes[0][1])}{steps}H{RIGHT}" fill="none" '
            f'stroke="{line.color}" {style}/>'
        )


def draw_chart(heading, contents, phases, ticks):
    """Returns a chart with the panels in `contents`.

    `phases` lists the (name, begin, end) of each part of the time axis, and `ticks` maps times to
    their labels.
    """
    begin, end = phases[0][1], phases[-1][2]
    bottom = TOP + len(contents) * (PANEL_HEIGHT + PANEL_GAP) - PANEL_GAP

    def x_of(at):
        return round(LEFT + (RIGHT - LEFT) * (at - begin) / (end - begin), 1)

    parts = [
        f'<svg xmlns="http://www.w3.org/2000/svg" width="{WIDTH}" height="{bottom + 30}" '
        'font-family="sans-serif" font-size="12">',
        '<rect width="100%" height="100%" fill="white"/>',
        text(LEFT, 20, heading, 'font-size="15" font-weight="bold"'),
    ]
    for index, (name, *times) in enumerate(phases):
        left, right = map(x_of, times)
        if index % 2:
            parts.insert(2, f'<path d="M{left} 26H{right}V{bottom}H{left}" fill="#f1f3f6"/>')
        y = 52 - 13 * (index % 2)  # Two rows keep the names of short phases apart.
        parts.append(text((left + right) / 2, y, name, 'text-anchor="middle"'))
    for index, (title, lines) in enumerate(contents.items()):
        parts += draw_panel(title, lines, TOP + index * (PANEL_HEIGHT + PANEL_GAP), x_of)
    for at, label in ticks.items():
        parts.append(text(x_of(at), bottom + 18, label, 'text-anchor="middle"'))
    return "\n".join([*parts, "</svg>\n"])


def draw(case):
    """Returns the chart of the finished phases of a case, which must have one."""
    begin, end = math.ceil(case.periods[0].begin), int(case.periods[-1].end)
    phases = [(period.phase.name, period.begin, period.end) for period in case.periods]
    ticks = {at: f"{(at - begin) // 60} min" for at in range(begin, end, 300)}
    return draw_chart(TITLES.get(case.name, case.name), panels(case, begin, end), phases, ticks)
