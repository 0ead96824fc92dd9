"""Conformance test: starts a plugin, sends it requests as the agent does, and checks the responses.

It works with a plugin in any language, and needs only the standard library.
"""
import argparse
import json
import math
import queue
import re
import subprocess
import sys
import threading
import time

from .protocol import METHODS, VERSION

LINE_MAX = 1 << 20
BATCH_MAX = 500
INTERVAL_MAX_S = 15
RETRY_S = 0.5
UNITS_S = {"ms": 0.001, "s": 1, "m": 60, "h": 3600}
MISSING = "regent-conformance-missing"
# A plugin may store the token. These are below any of a cluster, so they lock no agent out.
OLD_TOKEN, TOKEN = 1, 2
LATER_VERSION, LATER = 1000, {"added_in_a_later_version": {"a": [1]}}


class Violation(Exception):
    """The plugin does not follow the protocol."""


class Broken(Violation):
    """The plugin's output can no longer be matched with requests."""


class Skip(Exception):
    """The check does not apply."""


def require(condition, rule, found):
    if not condition:
        raise Violation(f"{rule}; got {json.dumps(found)[:300]}")


def is_count(value):
    return type(value) is int and value >= 0


def is_number(value):
    return type(value) is int or type(value) is float and math.isfinite(value)


def is_text(value):
    return isinstance(value, str) and value != ""


def is_refusal(answer):
    return is_text(answer.get("error")) or is_text(answer.get("busy"))


def require_members(answer, test, kind, *names):
    for name in names:
        require(name not in answer or test(answer[name]), f"{name} must be {kind}", answer)


class Session:
    """A running plugin, and the options of the test."""

    def __init__(self, options):
        self.options, self.methods, self.last_id = options, [], 0
        self.initial_size = None  # It is set before the first scale request.
        self.process = subprocess.Popen(
            options.command, stdin=subprocess.PIPE, stdout=subprocess.PIPE
        )
        self.lines = queue.Queue(BATCH_MAX)
        threading.Thread(target=self.read_lines, daemon=True).start()

    def read_lines(self):
        while line := self.process.stdout.readline(LINE_MAX + 1):
            self.lines.put(line)
        self.lines.put(b"")

    def send(self, *messages):
        try:
            self.process.stdin.write("".join(json.dumps(m) + "\n" for m in messages).encode())
            self.process.stdin.flush()
        except BrokenPipeError:
            raise Broken("the plugin exited, or closed its input") from None

    def receive(self):
        """Returns the next response. Like the agent, it skips notifications and refuses requests."""
        end = time.monotonic() + self.options.timeout
        while True:
            message = self.receive_message(end - time.monotonic())
            if "id" in message and not is_text(message.get("method")):
                return message
            if "id" in message:
                self.send({"id": message["id"], "error": "unknown method"})

    def receive_message(self, timeout_s):
        try:
            if timeout_s <= 0:
                raise queue.Empty
            line = self.lines.get(timeout=timeout_s)
        except queue.Empty:
            raise Broken(
                f"no response within {self.options.timeout:g} s; give each response an id and no "
                "method, end it with a newline, and flush the output"
            ) from None
        if not line:
            raise Broken("the plugin exited, or closed its output")
        if len(line) > LINE_MAX:
            raise Broken("a line is longer than 1 MiB")
        try:
            response = json.loads(line)
        except (ValueError, RecursionError):
            response = None
        if not isinstance(response, dict):
            raise Broken(f"not a JSON object: {line[:100]!r}; write logs to standard error")
        return response

    def exchange(self, *requests):
        """Sends the requests in one write, and returns their responses in the same order."""
        ids = range(self.last_id + 1, self.last_id + 1 + len(requests))
        self.last_id, responses = ids[-1], {}
        self.send(*({"id": n, **request} for n, request in zip(ids, requests)))
        for _ in ids:
            response = self.receive()
            n = response.pop("id", None)
            if type(n) is not int or n not in ids or n in responses:
                raise Broken(f"id {n} is not that of an unanswered request")
            responses[n] = response
        return [responses[n] for n in ids]

    def retry(self, attempt, is_final):
        """Returns the first result of attempt() that is final, or the last within the timeout."""
        end = time.monotonic() + self.options.timeout
        while not is_final(result := attempt()) and time.monotonic() < end:
            time.sleep(RETRY_S)
        return result

    def need(self, method):
        if method not in self.methods:
            raise Skip(f"the plugin has no method {method}")

    def results(self, method, **members):
        self.need(method)
        response = self.retry(
            lambda: self.exchange({"method": method, **members})[0],
            lambda response: "busy" not in response,
        )
        results = response.get("results")
        require(
            isinstance(results, list) and all(isinstance(r, dict) for r in results),
            "results must be a list of objects, also if some of them are errors",
            response,
        )
        return results

    def batch(self, method, member, items, **members):
        def attempt():
            results = self.results(method, **{member: items}, **members)
            require(len(results) == len(items), f"expected {len(items)} results", len(results))
            return results

        return self.retry(attempt, lambda results: not any("busy" in r for r in results))

    def observe(self, *resources, **members):
        return self.batch("observe", "resources", resources, **members)

    def resource(self):
        if self.options.resource is None:
            raise Skip("needs --resource")
        return self.options.resource

    def size(self):
        (result,) = self.observe(self.resource())
        require_counts(result)
        return result.get("requested", result["replicas"])

    def bounds(self):
        (result,) = self.observe(self.resource())
        return result.get("min"), result.get("max")

    def size_to_scale(self):
        self.need("scale")
        if not self.options.allow_scale:
            raise Skip("needs --allow-scale")
        size = self.size()
        if self.initial_size is None:
            self.initial_size = size
        return size

    def scale(self, desired, requested, **members):
        return self.exchange(
            {
                "method": "scale",
                "resource": self.resource(),
                "desired": desired,
                "requested": requested,
                "deadline": time.time() + self.options.timeout,
                "target": "conformance/conformance/test/plugin",
                "token": TOKEN,
                "revision": self.last_id,
                "timeline": 1,
                "reason": "conformance test",
                "time": time.strftime("%Y-%m-%dT%H:%M:%SZ", time.gmtime()),
                **LATER,
                **members,
            }
        )[0]

    def scale_patiently(self, desired, requested, **members):
        return self.retry(
            lambda: self.scale(desired, requested, **members),
            lambda response: "busy" not in response,
        )

    def resize(self, desired, requested):
        bounds = self.bounds()
        response = self.scale_patiently(desired, requested)
        require(self.bounds() == bounds, "scaling must not change min or max", self.bounds())
        require(
            "error" not in response and "busy" not in response,
            f"scaling to {desired} must succeed",
            response,
        )
        size = self.retry(self.size, lambda size: size == desired)
        require(size == desired, f"observe must show the new count of {desired}", size)


def require_counts(result):
    require(
        "replicas" in result and not is_refusal(result),
        "an existing resource must have replicas",
        result,
    )
    counts = "replicas", "requested", "ready", "stopping"
    require_members(result, is_count, "an integer of at least 0", *counts)
    require_members(result, is_text, "a text", "autoscaler", "deploying", "problem")
    require_bounds(result)


def require_bounds(result):
    require_members(result, is_count, "an integer of at least 0", "min", "max")
    require(result.get("min", 0) <= result.get("max", math.inf), "min must not exceed max", result)


def require_error(answer, subject):
    require(
        is_text(answer.get("error")) and not {"replicas", "value"} & set(answer),
        f"{subject} must be an error",
        answer,
    )


def hello_states_version_and_methods(session):
    (response,) = session.exchange({"method": "hello", "version": VERSION})
    require(response.get("version") == VERSION, f"version must be {VERSION}", response)
    methods = response.get("methods")
    require(
        isinstance(methods, list) and any(method in methods for method in METHODS),
        f"methods must list some of {', '.join(METHODS)}",
        response,
    )
    require_members(
        response,
        lambda value: is_number(value) and 0 <= value <= INTERVAL_MAX_S,
        f"a number from 0 to {INTERVAL_MAX_S}",
        "interval_s",
    )
    session.methods = methods


def later_agent_is_offered_a_version(session):
    (response,) = session.exchange({"method": "hello", "version": LATER_VERSION, **LATER})
    version = response.get("version")
    require(
        is_count(version) and VERSION <= version < LATER_VERSION,
        "a later agent must be answered with the plugin's own version",
        response,
    )


def hello_may_be_repeated(session):
    hello_states_version_and_methods(session)


def unknown_method_is_an_error(session):
    require_error(session.exchange({"method": MISSING})[0], "an unknown method")


def requests_may_overlap(session):
    session.exchange(*[{"method": MISSING}] * 3)


def unknown_members_are_ignored(session):
    session.observe(MISSING, **LATER)


def notifications_are_ignored(session):
    session.send({"method": MISSING, **LATER})
    session.exchange({"method": "hello", "version": VERSION})


def missing_resource_is_an_error(session):
    names = [MISSING, ""]
    if session.options.resource:  # This name is well formed, so it reaches the platform.
        names.append(f"{session.options.resource}-{MISSING}")
    for result in session.observe(*names):
        require_error(result, "a resource that does not exist")


def resource_has_counts(session):
    session.size()


def full_batch_is_answered_in_order(session):
    results = session.observe(session.resource(), *[MISSING] * (BATCH_MAX - 1))
    require_counts(results[0])
    require_error(results[-1], "the last result")


def missing_metric_is_an_error(session):
    queries = [{"metric": MISSING}, {"metric": MISSING, "selector": MISSING}]
    for result in session.batch("metrics", "queries", queries):
        require_error(result, "a metric that does not exist")


def metric_has_a_value(session):
    if session.options.metric is None:
        raise Skip("needs --metric")
    query = {"metric": session.options.metric, **LATER}
    if session.options.selector:
        query["selector"] = session.options.selector
    result, missing = session.batch("metrics", "queries", [query, {"metric": MISSING}])
    require(is_number(result.get("value")), "value must be a finite number", result)
    for name in "age_s", "delay_s":
        require(is_number(result.get(name, 0)), f"{name} must be a number of seconds", result)
    require_error(missing, "the last result")


def require_counters(result):
    replicas = result.get("replicas")
    require(
        isinstance(replicas, list) and all(isinstance(each, dict) for each in replicas),
        "replicas must be a list of objects",
        result,
    )
    require(
        is_count(result.get("ready")) and result["ready"] >= len(replicas),
        "ready must count at least the listed replicas",
        result,
    )
    for each in replicas:
        require(is_text(each.get("id")), "id must be a text", each)
        for name, low in ("time_s", 0), ("used_s", 0), ("received_bytes", 0), ("limit", 0.001):
            is_valid = is_number(each.get(name)) and each[name] >= low
            require(is_valid, f"{name} must be a number of at least {low}", each)
    ids = [each["id"] for each in replicas]
    require(len(set(ids)) == len(ids), "each replica must have its own id", ids)


def cpu_counters_advance(session):
    def read():
        result, missing = session.batch("cpu_counters", "resources", [session.resource(), MISSING])
        require_counters(result)
        require_error(missing, "the last result")
        return {each["id"]: each for each in result["replicas"]}

    def advanced(new):
        return [key for key in old.keys() & new.keys() if new[key]["time_s"] > old[key]["time_s"]]

    session.need("cpu_counters")
    if not (old := session.retry(read, bool)):
        raise Skip("no replica has counters")
    new = session.retry(read, advanced)
    require(advanced(new), "time_s must advance for a replica with the same id", new)
    for key in advanced(new):
        for name in "used_s", "received_bytes":
            require(
                new[key][name] >= old[key][name], f"{name} must only grow", [old[key], new[key]]
            )


def discovered_resources_can_be_observed(session):
    found = session.results("discover")
    for entry in found:
        require(
            all(is_text(entry.get(name)) for name in ("resource", "kind", "name")),
            "resource, kind and name must be texts",
            entry,
        )
        require_members(entry, is_count, "an integer of at least 0", "requested")
        require_bounds(entry)
        require_members(entry, is_text, "a text", "autoscaler")
        require_members(
            entry,
            lambda value: isinstance(value, list)
            and all(isinstance(metric, dict) for metric in value),
            "a list of objects",
            "metrics",
        )
        require_members(
            entry,
            lambda value: isinstance(value, list) and all(map(is_text, value)),
            "a list of texts",
            "arguments",
        )
    usable = [entry["resource"] for entry in found if not entry.get("arguments")]
    for result in session.observe(*usable[:BATCH_MAX]):
        require_counts(result)


def scaling_a_missing_resource_is_an_error(session):
    size = session.size_to_scale()
    require_error(
        session.scale_patiently(size + 1, size, resource=MISSING), "a resource that does not exist"
    )


def expired_request_changes_nothing(session):
    size = session.size_to_scale()
    response = session.scale(size + 1, size, deadline=time.time() - 1)
    require(is_refusal(response), "a request after its deadline must be refused", response)
    require(session.size() == size, "a refused request must change nothing", response)


def concurrent_change_is_left_alone(session):
    size = session.size_to_scale()
    response = session.scale(size + 1, size + 2)
    require(
        is_text(response.get("busy")),
        "the response must be busy if the count is not the one in requested",
        response,
    )
    require(session.size() == size, "a refused request must change nothing", response)


def scaling_is_observed_and_idempotent(session):
    size = session.size_to_scale()
    session.resize(size + 1, size)
    session.resize(size + 1, size)


def older_token_changes_nothing(session):
    size = session.size_to_scale()
    if size == session.initial_size:
        raise Skip("the resource was not scaled")
    response = session.scale_patiently(size - 1, size, token=OLD_TOKEN)
    if not is_refusal(response):
        session.retry(session.size, lambda now: now != size)
        raise Skip("the plugin ignores fencing tokens, so only the deadline stops a former agent")
    require(session.size() == size, "a refused request must change nothing", response)


def initial_size_is_restored(session):
    size = session.size_to_scale()
    if size != session.initial_size:
        session.resize(session.initial_size, size)


def plugin_exits_at_end_of_input(session):
    session.process.stdin.close()
    try:
        session.process.wait(session.options.timeout)
    except subprocess.TimeoutExpired:
        raise Violation("the plugin still runs") from None


CHECKS = [
    hello_states_version_and_methods,
    hello_may_be_repeated,
    later_agent_is_offered_a_version,
    unknown_method_is_an_error,
    requests_may_overlap,
    unknown_members_are_ignored,
    notifications_are_ignored,
    missing_resource_is_an_error,
    resource_has_counts,
    full_batch_is_answered_in_order,
    missing_metric_is_an_error,
    metric_has_a_value,
    cpu_counters_advance,
    discovered_resources_can_be_observed,
    scaling_a_missing_resource_is_an_error,
    expired_request_changes_nothing,
    concurrent_change_is_left_alone,
    scaling_is_observed_and_idempotent,
    older_token_changes_nothing,
    initial_size_is_restored,
    plugin_exits_at_end_of_input,
]


def run_checks(session):
    """Prints a line for each check, and returns the number that failed."""
    failed = 0
    for check in CHECKS:
        name = check.__name__.replace("_", " ")
        try:
            check(session)
            print(f"ok    {name}", flush=True)
        except Skip as skip:
            print(f"skip  {name}: {skip}", flush=True)
        except Violation as violation:
            print(f"FAIL  {name}: {violation}", flush=True)
            failed += 1
            if isinstance(violation, Broken) or not session.methods:
                break
    if failed and session.initial_size is not None:
        print(f"Check the size of {session.resource()}, which was {session.initial_size}.")
    return failed


def duration_s(text):
    """Returns a duration such as 30s or 1m30s in seconds."""
    part = r"(\d*\.?\d+)(ms|s|m|h)"
    if not re.fullmatch(f"({part})+", text):
        raise argparse.ArgumentTypeError("expected a duration with a unit, such as 30s or 2m")
    return sum(float(number) * UNITS_S[unit] for number, unit in re.findall(part, text))


def main():
    parser = argparse.ArgumentParser(
        prog="regent-plugin-conformance",
        usage="%(prog)s [OPTION...] -- COMMAND...",
        description="Test that a plugin follows the protocol (regent help plugin). "
        "Without --allow-scale, no scale request is sent.",
    )
    parser.add_argument("--resource", help="observe this existing resource")
    parser.add_argument(
        "--allow-scale",
        action="store_true",
        help="add one replica to the resource, and remove one again",
    )
    parser.add_argument("--metric", help="read this existing metric")
    parser.add_argument("--selector", help="send this selector with the metric")
    parser.add_argument(
        "--timeout",
        type=duration_s,
        default="30s",
        metavar="DURATION",
        help="wait this long for a response or a change (default: 30s)",
    )
    parser.add_argument(
        "command", nargs="+", metavar="COMMAND", help="the plugin and its arguments"
    )
    options = parser.parse_args()
    if options.allow_scale and options.resource is None:
        parser.error("--allow-scale needs --resource")
    try:
        session = Session(options)
    except OSError as error:
        parser.error(f"cannot start {options.command[0]}: {error.strerror}")
    try:
        sys.exit(1 if run_checks(session) else 0)
    finally:
        session.process.kill()
        session.process.wait()


if __name__ == "__main__":
    main()
