"""Records OPA's responses.

Usage: tests/lib/py tests/conformance/rest_api/record.py OPA [TABLE...]

Updates only the recorded responses and events. The requests stay unchanged.
"""
import json
import os
import sys

from recordings import CASES, run_table, tables


def format_table(table):
    """Serializes a table with one line per request."""
    rest = {
        key: value for key, value in table.items() if key not in ("files", "requests", "events")
    }
    head = "".join(f"{json.dumps(key)}: {json.dumps(value)},\n" for key, value in rest.items())
    files = ",\n".join(
        f" {json.dumps(name)}: {json.dumps(text)}" for name, text in table["files"].items()
    )
    requests = ",\n".join(json.dumps(request, ensure_ascii=False) for request in table["requests"])
    tail = ",\n".join(json.dumps(event, ensure_ascii=False) for event in table.get("events", []))
    tail = f',\n"events": [\n{tail}]' if "events" in table else ""
    return f'{{{head}"files": {{\n{files}}},\n"requests": [\n{requests}]' f"{tail}}}\n"


def main():
    if len(sys.argv) < 2:
        sys.exit(__doc__)
    opa, *only = sys.argv[1:]
    for name, table in tables():
        if only and os.path.splitext(name)[0] not in only:
            continue
        logged = []
        responses = run_table(os.path.abspath(opa), table, logged)
        if "events" in table:
            table["events"] = logged
        for request, answer in zip(table["requests"], responses):
            request.update(answer)
        with open(os.path.join(CASES, name), "w", encoding="utf-8") as file:
            file.write(format_table(table))
        print(f"{name}: {len(responses)} requests")


if __name__ == "__main__":
    main()
