"""Tests the conformance test of contrib/plugins, with the guide's example and mutants of it."""
import re
import sys

import pytest
from harness.fleet import write
from harness.plugin_helpers import PACKAGE, conformance, guide
from regent_plugins.protocol import Failure, check_token

EXAMPLE = re.search(r"```python\n(.*?)```", guide("plugins"), re.S)[1]
WRITE = 'open(os.path.join(FOLDER, request["resource"]), "w").write(str(request["desired"]))'
# The example with the methods that it lacks.
COMPLETE = EXAMPLE.replace(
    '"scale"]}',
    """"scale", "metrics", "cpu_counters", "discover"]}
    if request["method"] == "cpu_counters":
        t = time.monotonic()
        replica = {"id": "a", "time_s": t, "used_s": t / 2, "received_bytes": 7, "limit": 1}
        return {"results": [{"ready": 3, "replicas": [replica]}, {"error": "unknown"}]}
    if request["method"] == "metrics":
        return {"results": [{"value": 1.5} if query["metric"] == "depth" else {"error": "none"}
                            for query in request["queries"]]}
    if request["method"] == "discover":
        return {"results": [{"resource": "web", "kind": "file", "name": "web", "max": 9}]}""",
)


def run(folder, source, *options):
    write(folder, "counts/web", "3")
    return conformance(
        "--resource",
        "web",
        *options,
        "--",
        sys.executable,
        "-S",
        write(folder, "plugin.py", source),
        folder / "counts",
    )


@pytest.mark.main_path
def test_example_of_the_guide_conforms_and_keeps_its_size(tmp_path):
    assert len(EXAMPLE.splitlines()) <= 30
    status, lines = run(tmp_path, EXAMPLE, "--allow-scale")
    assert status == 0 and "scaling is observed and idempotent" in lines["ok"], lines
    assert any("ignores fencing tokens" in line for line in lines["skip"])
    assert (tmp_path / "counts/web").read_text() == "3"


LATER_PLUGIN = """from regent_plugins.protocol import serve
print('{"method": "progress"}\\n{"id": "a", "method": "get_secret"}', flush=True)
class Plugin:
    def observe(self, resources):
        return [{"error": "none", "code": "later"} for _ in resources]
serve(Plugin())
"""


def test_library_conforms_and_a_plugin_may_send_notifications_and_requests(tmp_path):
    source = f"import sys\nsys.path.append({PACKAGE!r})\n{LATER_PLUGIN}"
    status, lines = conformance("--", sys.executable, "-S", write(tmp_path, "plugin.py", source))
    assert status == 0 and "notifications are ignored" in lines["ok"], lines


def test_only_a_higher_fencing_token_refuses_a_request():
    for stored in ("7", 6, "", None, "8x"):
        check_token({"token": 7}, stored, "reset it")
    with pytest.raises(Failure, match="7 is below 10.*reset it"):
        check_token({"token": 7}, "10", "reset it")


def test_no_scale_request_is_sent_unless_allowed(tmp_path):
    source = COMPLETE.replace(
        "def answer(request):", 'def answer(request):\n    assert request["method"] != "scale"'
    )
    status, lines = run(tmp_path, source, "--metric", "depth")
    assert status == 0 and all("needs --allow-scale" in line for line in lines["skip"]), lines


MUTANTS = [
    ('"version": 1', '"version": 2', "version must be"),
    ('"version": 1', '"version": request["version"]', "plugin's own version"),
    ('if "id" in request:', "if True:", "notifications are ignored"),
    ('"methods"', '"verbs"', "methods must list"),
    ('"version": 1', '"version": 1, "interval_s": 60', "interval_s must be"),
    ("FOLDER = ", 'print("starting")\nFOLDER = ', "not a JSON object"),
    ('"version": 1', '"version": 1, "a": "a" * 2**20', "longer than 1 MiB"),
    ('"id": request["id"]', '"id": 1', "not that of an unanswered request"),
    ('return {"error": "unknown method"}', "sys.exit()", "the plugin exited"),
    ('{"error": "unknown method"}', "{}", "unknown method is an error"),
    ('== "observe":', '== "observe" and len(request) == 3:', "unknown members"),
    ('{"error": f"{FOLDER} has no file {name}"}', '{"replicas": 0}', "missing resource"),
    ('"replicas": count, ', "", "must have replicas"),
    ('"ready": count', '"ready": str(count)', "ready must be an integer"),
    ('"ready": count', '"max": -1', "max must be an integer"),
    ('"ready": count', '"min": 5, "max": 4', "has counts: min must not exceed"),
    ('"ready": count', '"max": count', "must not change min or max"),
    ('== "hello":', '== "hello" and request["id"] == 1:', "hello may be repeated"),
    ('"ready": count', '"deploying": True', "deploying must be a text"),
    ('request["resources"]', 'request["resources"][:100]', "expected 500 results"),
    ('request["resources"]', 'sorted(request["resources"])', "in order"),
    ('{"error": "none"}', '{"value": 0}', "missing metric"),
    ("1.5", 'float("nan")', "finite number"),
    ('"ready": 3', '"ready": 0', "ready must count"),
    ("[replica]", "[replica] * 2", "its own id"),
    ('"limit": 1', '"limit": 0', "limit must be"),
    ("t / 2", "1 / t", "used_s must only grow"),
    ('"kind": "file", ', "", "kind and name"),
    ('"max": 9', '"max": 9, "min": 10', "min must not exceed"),
    ('"resource": "web"', '"resource": "other"', "discovered resources"),
    ("return now", "return {}", "scaling a missing resource"),
    ('time.time() >= request["deadline"]', "False", "after its deadline"),
    ('return {"busy": "the request', WRITE + '; return {"busy": "the request', "change nothing"),
    ('{"busy": "someone', '{"error": "someone', "must be busy"),
    ('if now["requested"] not in', "if False and 0 not in", "must be busy"),
    (
        "    with open(os.path.join(FOLDER, request",
        '    if now["requested"] == request["desired"]:'
        '\n        return {"error": "no change"}\n    with open(os.path.join(FOLDER, request',
        "idempotent: scaling to 4 must succeed",
    ),
    ("    return {}", '    return {"error": "old"} if request["token"] < 2 else {}', "older token"),
]
# These fail by a timeout. If a stall makes an earlier check time out, they still fail.
HANGING_MUTANTS = [
    (", flush=True", ', end=""'),
    (
        "map(json.loads, sys.stdin)",
        "(json.loads(os.read(0, 1 << 20).splitlines()[0]) " "for _ in range(999))",
    ),
    ('file.write(str(request["desired"]))', 'file.write("3")'),
    ("flush=True)\n", "flush=True)\ntime.sleep(999)\n"),
]


@pytest.mark.parametrize("old,new,message", MUTANTS, ids=[row[2] for row in MUTANTS])
def test_broken_plugin_fails(tmp_path, old, new, message):
    assert COMPLETE.count(old) == 1
    status, lines = run(tmp_path, COMPLETE.replace(old, new), "--allow-scale", "--metric", "depth")
    assert status == 1 and message in lines["FAIL"][0], lines


@pytest.mark.parametrize(
    "old,new", HANGING_MUTANTS, ids=["no newline", "one line per read", "no effect", "no exit"]
)
def test_hanging_plugin_fails(tmp_path, old, new):
    assert COMPLETE.count(old) == 1
    status, lines = run(tmp_path, COMPLETE.replace(old, new), "--allow-scale", "--timeout", "1s")
    assert status == 1 and lines["FAIL"], lines
