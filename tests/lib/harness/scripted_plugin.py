"""A plugin whose platform is the folder in its argument, and which misbehaves on request.

Each resource is a file with the result of observing it. The file `script` has a fixed response
for a method, or a `seed` for random faults. A request waits while the script's `hold` lists its
method with one of its resources. With `concurrent`, each has its own thread. Requests and writes are appended to `log`.
The messages in `before` precede each response.
"""
import json
import os
import random
import sys
import threading
import time

FOLDER = sys.argv[1]
FAULTS = (
    "hang",
    "crash",
    "crash after",
    "garbage",
    "long line",
    "flood",
    "busy",
    "error",
    "twice",
    "reorder",
    "short",
)


def read(name):
    try:
        with open(os.path.join(FOLDER, name), encoding="utf-8") as file:
            return json.load(file)
    except FileNotFoundError:
        return {}


def log(event, request):
    with open(os.path.join(FOLDER, "log"), "a", encoding="utf-8") as file:
        file.write(
            json.dumps({**request, "event": event, "pid": os.getpid(), "at": time.monotonic()})
            + "\n"
        )


def scale(request):
    name, desired = request["resource"], request["desired"]
    current = read(name)
    if time.time() >= request["deadline"] or current["requested"] not in (
        request["requested"],
        desired,
    ):
        return {"busy": "changed or expired"}
    log("write", request)
    temporary = os.path.join(FOLDER, f".{os.getpid()}.{name}")
    with open(temporary, "w", encoding="utf-8") as file:
        json.dump({**current, "requested": desired, "replicas": desired}, file)
    os.replace(temporary, os.path.join(FOLDER, name))
    return {}


def resources(request):
    names = [query["selector"] for query in request.get("queries", ())]
    return names or request.get("resources") or [request.get("resource")]


def answer(request, script):
    while set(read("script").get("hold", {}).get(request["method"], ())) & set(resources(request)):
        time.sleep(0.1)
    if request["method"] == "hello":
        return {
            "version": 1,
            "methods": ["observe", "scale", "metrics"],
            "interval_s": script.get("interval_s", 0),
        }
    if request["method"] == "scale":
        return scale(request)
    return {
        "results": [
            read(name) or {"error": f"no such group: {name}"} for name in resources(request)
        ]
    }


def respond(request, fault, script):
    """Returns the lines to print."""
    if fault == "hang":
        time.sleep(600)
    if fault == "slow":
        time.sleep(0.5)
    if fault == "crash":
        sys.exit("out of luck")
    if fault == "flood":
        sys.stderr.write("noise\n" * 50000)
    if fault in ("garbage", "long line"):
        return ["{]" if fault == "garbage" else "x" * (2 << 20)]
    body = (
        {fault: "injected"}
        if fault in ("busy", "error")
        else fault
        if isinstance(fault, dict)
        else answer(request, script)
    )
    if fault == "crash after":
        os._exit(1)
    if fault == "short":
        body["results"] = []
    return [json.dumps({"id": request["id"], **body})] * (2 if fault == "twice" else 1)


def respond_alone(request, script):
    os.write(1, (respond(request, None, script)[0] + "\n").encode())


def main():
    held = []
    for line in sys.stdin:
        request, script = json.loads(line), read("script")
        if "method" not in request:
            log("response", {**request, "method": None})
            continue
        for message in script.get("before", ()):
            print(json.dumps(message), flush=True)
        fault = script.get(request["method"])
        if "seed" in script:
            dice = random.Random(f"{script['seed']} {request['id']}")
            fault = dice.choice(FAULTS) if dice.random() < 0.2 else None
        log("request", {**request, "fault": fault})
        if script.get("concurrent"):
            threading.Thread(target=respond_alone, args=(request, script), daemon=True).start()
            continue
        lines = respond(request, fault, script)
        if fault == "reorder":  # It follows the next response, or times out.
            held += lines
        else:
            print(*lines, *held, sep="\n", flush=True)
            held = []


main()
