"""Makes the output of two runs of `regent` or `opa` comparable."""
import re

# Patterns for output that varies between runs, such as times and versions.
VARIABLE = [
    (re.compile(r"\b(?:\d+h)?(?:\d+m)?\d+(?:\.\d+)?(?:ns|µs|ms|s)\b"), "(T)"),
    (re.compile(r'("duration": )\d+'), r"\1(T)"),
    (re.compile(r'("decision_id": )"[^"]*"'), r'\1"(ID)"'),
    (re.compile(r"\A(?:OPA|Regent) \d.*\n\nRun 'help' .*\n"), "(banner)\n"),
    (re.compile(r'("(?:total_)?\w*time_ns": )[\d.]+'), r"\1(T)"),
    (re.compile(r'("\w+_ns": )\d+'), r"\1(T)"),
    (re.compile(r"(_ns +│)(?: [\d.e+]+ +│)+"), r"\1 (T) │"),
    (re.compile(r'\{\s*"75%":[^}]*"stddev": [\d.]+\s*\}'), "(TIMES)"),
]


def normal(text):
    """Splits text into lines and masks the parts that vary between runs."""
    for pattern, by in VARIABLE:
        text = pattern.sub(by, text)
    lines = text.split("\n")
    if any("(T)" in line and "│" in line for line in lines):
        # Column widths depend on the measured times.
        lines = [
            re.sub(r"─+", "─", re.sub(r" +│", " │", re.sub(r"│ +", "│ ", line))) for line in lines
        ]
    return lines
