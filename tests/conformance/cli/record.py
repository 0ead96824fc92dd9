"""Records OPA's output for the golden tests.

Usage: tests/lib/py tests/conformance/cli/record.py OPA [TABLE...]

Only the recorded results change; the command lines are kept.
"""
import json
import os
import sys

from golden import CASES, run, tables


def text_of(table):
    """Serializes a table with one command line per line of text."""
    head = {key: value for key, value in table.items() if key != "lines"}
    lines = ",\n".join(json.dumps(line, ensure_ascii=False) for line in table["lines"])
    files = ",\n".join(
        f" {json.dumps(path)}: {json.dumps(value, ensure_ascii=False)}"
        for path, value in head.pop("files", {}).items()
    )
    rest = "".join(f"{json.dumps(key)}: {json.dumps(value)},\n" for key, value in head.items())
    return f'{{{rest}"files": {{\n{files}}},\n"lines": [\n{lines}]}}\n'


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    opa, *only = sys.argv[1:]
    for name, table in tables():
        if only and os.path.splitext(name)[0] not in only:
            continue
        for line in table["lines"]:
            line.update(run(os.path.abspath(opa), table, line, line["args"]))
        with open(os.path.join(CASES, name), "w", encoding="utf-8") as file:
            file.write(text_of(table))
        print(f"{name}: {len(table['lines'])} command lines")


if __name__ == "__main__":
    main()
