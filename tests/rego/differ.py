#!/usr/bin/env python3
"""Compares evaluations with those of the real opa.

    differ.py [OPTION...] OURS THEIRS

OURS is tests/rego/evaluate, THEIRS contrib/lib/bench/opa_evaluate.go, built; or
"tests/rego/evaluate --plain", which tests the byte code.
Makes modules, documents and queries in a seeded way, lets both evaluate them,
and compares what they answer: values as they are printed, that nothing is
defined, codes of errors, what was printed. Prints how often each builtin and
construct was evaluated and how often the result was defined; then what differs,
made small.

    --seed N        the seed (1)
    --count N       evaluations (10000)
    --only WORD     only requests that use this builtin or construct
    --show N        differences shown (10)
    --family NAME   only calls, or only language; or straight, which is not among the usual
    --capabilities FILE  of opa (default ../../../shared/opa/capabilities.json)
    --rows          for contrib/bench: `NAME VALUE` lines alone
    --least N       evaluations of each builtin and construct that are wanted

The exit status is 1 if something differs or is rare.
"""
import argparse
import collections
import concurrent.futures
import json
import os
import random
import re
import subprocess
import sys
import threading

sys.path.insert(0, os.path.dirname(os.path.abspath(__file__)))
import differ_builtins  # noqa: E402
import differ_calls  # noqa: E402
import differ_language  # noqa: E402
import differ_straight  # noqa: E402

HERE = os.path.dirname(os.path.abspath(__file__))
UNSTABLE_TRIES = 60  # to see whether opa answers the same each time
MINIMISE_MAX = 40  # parts that are left out of one request
BATCH = 500  # requests
TIMEOUT = 60  # seconds of a request
# What is not compared, and which differences are kept, stands in differ.md.


def line_of(request):
    """A request as the drivers read it."""
    evals = ["{%s\"query\":%s,\"strict\":%s}" % (
        "" if doc is None else '"input":%s,' % doc, json.dumps(query),
        "true" if strict else "false")
        for query, doc, strict, _ in request["evals"]]
    return '{"modules":%s,"version":%d,"data":%s,"evals":[%s]%s}\n' % (
        json.dumps(request["modules"]), request["version"], request["data"],
        ",".join(evals), ',"unindexed":true' if request.get("unindexed") else "")


class Driver:
    """A program that is asked: started again where it dies or hangs."""

    def __init__(self, program):
        self.program = program
        self.process = None

    def start(self):
        self.process = subprocess.Popen(
            self.program.split(), stdin=subprocess.PIPE, stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL)

    def stop(self):
        if self.process is not None:
            self.process.kill()
            self.process.communicate()
            self.process = None

    def write(self, process, lines):
        try:
            for line in lines:
                process.stdin.write(line.encode())
            process.stdin.flush()
        except (BrokenPipeError, ValueError):
            pass

    def ask(self, requests):
        """A list of answers for each; None for those that killed it."""
        lines = list(map(line_of, requests))
        found = []
        while len(found) < len(lines):
            if self.process is None:
                self.start()
            writer = threading.Thread(
                target=self.write, args=(self.process, lines[len(found):]))
            writer.start()
            while len(found) < len(lines):
                timer = threading.Timer(TIMEOUT, self.process.kill)
                timer.start()
                line = self.process.stdout.readline()
                timer.cancel()
                if not line:
                    found.append(None)
                    self.stop()
                    break
                found.append(json.loads(line))
            writer.join()
        return found


def both(options, requests):
    with concurrent.futures.ThreadPoolExecutor(2) as pool:
        return list(pool.map(lambda driver: driver.ask(requests),
                             options.drivers))


def is_defined(answer):
    return not answer.startswith(("undefined", "error", "panic"))


# Go's strings may hold bytes that are no UTF-8; as JSON they are U+FFFD.
BYTE = re.compile(r"\\x[89a-f][0-9a-f]")


def plain(answer):
    """The answer without what is not compared: how often a line is printed."""
    head, _, printed = BYTE.sub("\ufffd", answer).partition("\n\n")
    if answer.startswith(("error", "undefined")):
        head, _, printed = answer.partition("\n")
    if answer.startswith("error"):
        printed = ""
    return head, sorted(set(printed.split("\n")))


def agree(a, b, i):
    """Are the answers to the i-th evaluation of a request there, and equal?"""
    return a is not None and b is not None and (
        a[i] == b[i] or plain(a[i]) == plain(b[i]))


def only_strict(options, request, i):
    """Do they agree where errors of builtins are not strict?"""
    query, doc, strict, uses = request["evals"][i]
    if not strict:
        return False
    mild = dict(request, evals=[(query, doc, False, uses)])
    a, b = both(options, [mild])
    return agree(a[0], b[0], 0)


def only_indexed(options, request, i):
    """Do they agree where opa tries each rule?"""
    a, b = both(options, [dict(request, evals=[request["evals"][i]], unindexed=True)])
    return agree(a[0], b[0], 0)


NUMBER = re.compile(r"-?\d+(\.\d+)?([eE][-+]?\d+)?")


def only_spelling(a, b, uses):
    """Several results of a function are equal, and spelt otherwise: of these opa
    gives the first, and the last where it is called again."""
    value = lambda found: repr(float(found.group()))
    return {"conflict", "function"} <= uses and \
        NUMBER.sub(value, a) == NUMBER.sub(value, b)


def unstable(options, request, i):
    """Does the real opa not know itself what it answers?"""
    one = dict(request, evals=[request["evals"][i]])
    found = {a[0] for a in options.drivers[1].ask([one] * UNSTABLE_TRIES) if a}
    return len(found) > 1


def why_kept(options, request, i, ours, theirs):
    """The reason in differ.md why these two answers may differ, or None."""
    if ours is None or theirs is None:
        return None
    if theirs.startswith("panic"):
        return "opa panics"
    (head, lines), (other, more) = plain(ours), plain(theirs)
    if "--optimize" in options.ours and (head, other) == ("error rego_type_error", "undefined"):
        return "keys that are known after -O"
    if "--optimize" in options.ours and other == "error eval_conflict_error" and \
            "grouping" in request["evals"][i][3]:
        return "errors of bodies that cannot hold"
    if head == other and (set(lines) <= set(more) or set(more) <= set(lines)):
        return "early exits"
    text = "\n".join(request["modules"]) + request["evals"][i][0]
    if "marshal" in text and "sign_req(data." in text:
        return "requests out of data"
    if unstable(options, request, i):
        return "opa's order of a map"
    if only_spelling(ours, theirs, request["evals"][i][3]):
        return "spelling of equal results"
    if only_strict(options, request, i):
        return "first error of a strict evaluation"
    if "conflict" in ours and only_indexed(options, request, i):
        return "conflicts that opa's index hides"
    return None


# -- making a difference small -------------------------------------------------------


def smaller(request):
    """Requests with a part less."""
    for m, module in enumerate(request["modules"]):
        rules = module.split("\n\n")
        for i in range(1, len(rules)):
            yield change(request, m, "\n\n".join(rules[:i] + rules[i + 1:]))
        lines = module.split("\n")
        for i in range(1, len(lines)):
            if lines[i].strip() not in ("", "}"):
                yield change(request, m, "\n".join(lines[:i] + lines[i + 1:]))
    for m in range(1, len(request["modules"])):
        yield dict(request, modules=request["modules"][:m] +
                   request["modules"][m + 1:])
    query, doc, strict, uses = request["evals"][0]
    for name, text in (("data", request["data"]), ("input", doc)):
        try:
            v = json.loads(text, parse_float=str)
        except (TypeError, ValueError):
            continue
        if not isinstance(v, dict):
            continue
        v = json.loads(text)
        for key in v:
            less = json.dumps({k: x for k, x in v.items() if k != key})
            yield dict(request, data=less) if name == "data" else \
                dict(request, evals=[(query, less, strict, uses)])


def change(request, m, text):
    modules = list(request["modules"])
    modules[m] = text
    return dict(request, modules=modules)


def minimise(options, request):
    for _ in range(MINIMISE_MAX):
        tries = list(smaller(request))
        ours, theirs = both(options, tries)
        found = [less for less, a, b in zip(tries, ours, theirs)
                 if not agree(a, b, 0)]
        if not found:
            break
        request = found[0]
    return request


def show(options, request, seed):
    if not options.raw:
        request = minimise(options, request)
    a, b = both(options, [request])
    query, doc, strict, uses = request["evals"][0]
    print("== seed %d, v%d%s: %s" % (seed, request["version"],
                                     ", strict" if strict else "", query))
    for module in request["modules"]:
        print(module.rstrip("\n"))
    print("-- data  " + request["data"])
    print("-- input %s" % doc)
    print("-- ours  %s" % (a[0] and a[0][0]))
    print("-- opa   %s" % (b[0] and b[0][0]))


# -- the run ---------------------------------------------------------------------------


def picker(rng, names):
    """Says names in turn, shuffled anew each time round."""
    left = []

    def pick():
        if not left:
            left.extend(names)
            rng.shuffle(left)
        return left.pop()
    return pick


def make_all(options):
    with open(options.capabilities, encoding="utf-8") as f:
        known = json.load(f)["builtins"]
    kinds = {b["name"]: b["decl"].get("result", {"type": "any"})["type"]
             for b in known}
    rng = random.Random(options.seed)
    names = sorted(b["name"] for b in known if b["name"] in differ_builtins.ARGS)
    old = [b["name"] for b in known if b.get("deprecated")]
    fresh = [n for n in names if n not in old]
    pick, pick_old = picker(rng, fresh), picker(rng, old)
    if options.only in fresh:
        pick = pick_old = lambda: options.only
    made = 0
    while made < options.count:
        seed = rng.randrange(2**32)
        one = random.Random(seed)
        calls = rng.random() < 0.72 if options.family is None else \
            options.family == "calls"
        request = differ_calls.make(one, pick, kinds, pick_old) if calls else \
            (differ_straight if options.family == "straight" else differ_language).make(one)
        if options.only and not any(options.only in e[3]
                                    for e in request["evals"]):
            continue
        made += len(request["evals"])
        yield seed, request


def wanted_names(options):
    with open(options.capabilities, encoding="utf-8") as f:
        known = [b["name"] for b in json.load(f)["builtins"]]
    return [n for n in known if not n.startswith(differ_builtins.ASKS)] + \
        list(differ_language.CONSTRUCTS)


def batches(items, size):
    batch = []
    for item in items:
        batch.append(item)
        if len(batch) == size:
            yield batch
            batch = []
    if batch:
        yield batch


def run(options):
    total = collections.Counter()
    seen, defined = collections.Counter(), collections.Counter()
    for batch in batches(make_all(options), BATCH):
        ours, theirs = both(options, [request for _, request in batch])
        for (seed, request), a, b in zip(batch, ours, theirs):
            for i, one in enumerate(request["evals"]):
                y = b[i] if b else None
                total["evaluations"] += 1
                ok = y is not None and is_defined(y)
                total["defined"] += ok
                total["errors"] += y is not None and y.startswith("error")
                for name in one[3]:
                    seen[name] += 1
                    defined[name] += ok
                if agree(a, b, i):
                    continue
                reason = why_kept(options, request, i, a and a[i], y)
                if reason:
                    total["kept"] += 1
                    total["kept: " + reason] += 1
                    continue
                for name in one[3]:
                    total["different: " + name] += 1
                total["different"] += 1
                if total["different"] <= options.show:
                    show(options, dict(request, evals=[one]), seed)
                    sys.stdout.flush()
    return total, seen, defined


def report(options, total, seen, defined):
    names = wanted_names(options)
    rare = [n for n in names if seen[n] < options.least]
    share = 100.0 * total["defined"] / max(1, total["evaluations"])
    if options.rows:
        print("evaluations %d" % total["evaluations"])
        print("different %d" % total["different"])
        print("kept %d" % total["kept"])
        print("defined %.1f" % share)
        print("rare %d" % len(rare))
        print("least %d" % min(seen[n] for n in names))
    else:
        for name in sorted(seen):
            print("%-50s %7d evaluations %5.1f %% defined" % (
                name, seen[name], 100.0 * defined[name] / seen[name]))
        for name, n in total.most_common():
            if name.startswith(("different: ", "kept: ")):
                print("%7d %s" % (n, name))
        for name in rare:
            print("rare: %s, %d evaluations" % (name, seen[name]))
        print("%d evaluations, %.1f %% defined, %.1f %% errors, %d different, "
              "%d kept" % (
            total["evaluations"], share, 100.0 * total["errors"] /
            max(1, total["evaluations"]), total["different"],
            total["kept"]))
    return 1 if total["different"] or rare or share < 50 else 0


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("ours")
    parser.add_argument("theirs")
    parser.add_argument("--seed", type=int, default=1)
    parser.add_argument("--count", type=int, default=10000)
    parser.add_argument("--only")
    parser.add_argument("--show", type=int, default=10)
    parser.add_argument("--family", choices=["calls", "language", "straight"])
    parser.add_argument("--capabilities", default=os.path.join(
        HERE, "../../../shared/opa/capabilities.json"))
    parser.add_argument("--rows", action="store_true")
    parser.add_argument("--raw", action="store_true")
    parser.add_argument("--least", type=int, default=0)
    options = parser.parse_args()
    options.drivers = [Driver(options.ours), Driver(options.theirs)]
    status = report(options, *run(options))
    for driver in options.drivers:
        driver.stop()
    return status


if __name__ == "__main__":
    sys.exit(main())
