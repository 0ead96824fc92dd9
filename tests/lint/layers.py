"""Regent's layered architecture as data, and the lint rules that enforce it.

Dependencies are checked twice: from #include lines, and from the symbols of the
object files (nm), which also reveal calls through tables of function pointers.
ARCHITECTURE.md explains the subsystems.
"""
import collections
import functools
import graphlib
import os
import re
import subprocess

from sources import Skip, code_lines, exists, files, includes

LIBRARIES = ["api", "net", "rego", "opa", "metrics", "decision"]

# The subsystems, or single folders, that each subsystem may use. Every
# subsystem except base may also use base and value.
DEPENDENCIES = {
    "base": [],
    "value": [],
    "api": [],
    "net": [],
    "rego": [],
    "opa": ["api", "net", "rego"],
    "metrics": ["api", "net"],
    "kubernetes": ["api", "net", "rego", "opa/bundle"],
    "decision": ["api", "metrics/replica", "metrics/window", "rego", "opa/bundle"],
    "storage": ["api", "net"],
    "daemon": ["net"],
    "libregent": ["rego", "opa/bundle"],
    "controller": LIBRARIES + ["storage", "daemon", "kubernetes"],
    "agent": LIBRARIES + ["daemon", "kubernetes"],
    # The CLI validates specs with the code of the state machine.
    "cli": LIBRARIES + ["storage/state", "kubernetes"],
}

# The folders of each subsystem, lowest first. A folder may use only the folders
# before it. "." stands for the files directly in the subsystem's folder.
FOLDER_ORDER = {
    "value": ". yaml reader",
    "api": "wire row .",
    "net": "pki io sp http grpc",
    "rego": "regex types builtin schema template graphql syntax format compile "
    "plan bytecode vm explain partial . host tool",
    "opa": "bundle decision_log server envoy",
    "metrics": "replica window collect promql",
    "kubernetes": "client resources",
    "decision": ". settings breaker memory policy evidence capacity graph forecast need "
    "limits budget replacement guards circuit target diagnosis pipeline driver rollout report "
    "backtest sim",
    "storage": "kv raft state history",
    "controller": "config runtime replica rpc windows agents dry_run admission replay rollout "
    "evaluator health notify handlers dashboard server .",
    "agent": "config runtime state breaker kubernetes plugin polled_metrics actuator ingest api "
    "envoy sync operator server .",
    "cli": "core manual client explain rego backtest plan report rollout admin notify "
    "kubernetes setup integrate doctor demo .",
}

# Paths that lie with their subject, but belong to the layer of another folder. The compilation of
# a policy uses the static check's analysis, and its evaluation gives a budget's terms and claim.
LAYER_OF_PATH = {
    "src/decision/check/": "policy",
    "src/decision/budget/claim.": "policy",
    "src/decision/budget/terms.": "policy",
}

# The folders whose files call each other in one direction only. The comment at the top of each
# folder's main header gives the order.
ACYCLIC_FOLDERS = ["agent/kubernetes", "agent/operator", "agent/polled_metrics"]

# Upward references that are intended, as {file: symbol pattern}. The table of
# built-in functions points to implementations that need the parser, JSON Schema,
# templates or GraphQL, and those use the helpers in rego/builtin.
UPWARD_REFERENCES = {"src/rego/builtin/builtin.c": r"builtin_\w+"}

# The headers that other subsystems may include. A subsystem without an entry
# exports all of its headers except internal.h.
PUBLIC_HEADERS = {
    "net": [
        "net/net.h",
        "net/pki/deny_list.h",
        "net/pki/host_names.h",
        "net/pki/node_identity.h",
        "net/pki/pki.h",
        "net/grpc/grpc.h",
        "net/http/http.h",
        "net/http/client.h",
        "net/http/gzip.h",
        "net/http/service.h",
        "net/io/conn_limit.h",
        "net/io/datagram.h",
        "net/io/background_task.h",
        "net/io/fd_budget.h",
        "daemon/otlp_config_keys.def",
    ],
    "rego": [
        "rego/rego.h",
        "rego/tool.h",
        "rego/host/host.h",
        "rego/builtin/builtin.h",
        "rego/builtin/jwk.h",
        "rego/types/types.h",
        "rego/syntax/parse.h",
        "rego/syntax/visit.h",
    ],
    "opa": [
        "opa/bundle/bundle.h",
        "opa/bundle/document_refs.h",
        "opa/bundle/parts.h",
        "opa/bundle/folder.h",
        "opa/bundle/manifest.def",
        "opa/server/config_keys.def",
        "opa/bundle/roots.h",
        "opa/decision_log/logger.h",
        "opa/decision_log/config_keys.def",
        "opa/server/opa.h",
        "opa/envoy/envoy.h",
    ],
    "metrics": [
        "metrics/replica/cpu_meter.h",
        "metrics/replica/replica_calls.h",
        "metrics/window/window.h",
        "metrics/window/remote/remote.h",
        "metrics/window/metric_buckets.h",
        "metrics/collect/collect.h",
        "metrics/collect/host_pods.h",
        "metrics/collect/call_meter.h",
        "metrics/collect/config_keys.h",
        "metrics/collect/signal_types.def",
        "metrics/promql/promql.h",
        "metrics/promql/call_rates.h",
        "metrics/promql/counter_check.h",
        "metrics/promql/diagnosis.h",
        "metrics/promql/replica_query.h",
        "metrics/promql/sources.h",
    ],
    "decision": [
        "decision/pipeline/pipeline.h",
        "decision/policy/policy_cache.h",
        "decision/policy/policy_parts.h",
        "decision/backtest/backtest.h",
        "decision/backtest/result.h",
        "decision/rollout/difference.h",
        "decision/rollout/analysis.h",
        "decision/check/check.h",
        "decision/settings/units.h",
        "decision/sim/sim.h",
        "decision/sim/scenario.def",
        "decision/report/report.h",
        "decision/guards/guard.def",
        "decision/limits/limit.def",
        "decision/diagnosis/cause.def",
        "decision/diagnosis/diagnosis.h",
        "decision/forecast/forecaster_copy.h",
        "decision/graph/call_graph.h",
        "decision/graph/edge_state.def",
        "decision/capacity/capacity.h",
        "decision/capacity/symptom.def",
        "decision/evidence/query_sources.h",
        "decision/budget/division.h",
        "decision/breaker/answers.h",
        "decision/breaker/call_clock.h",
        "decision/breaker/limiter.h",
        "decision/breaker/sampling.h",
        "decision/breaker/trip.h",
        "decision/rollout/outage_risk.h",
        "decision/rollout/setting_changes.h",
        "decision/rollout/stress.h",
    ],
    "storage": [
        "storage/kv/crash_handler.h",
        "storage/raft/cluster.h",
        "storage/raft/membership_rules.h",
        "storage/state/state.h",
        "storage/state/audit/shares.h",
        "storage/state/args.h",
        "storage/state/data_history.h",
        "storage/state/object.h",
        "storage/state/region_quota.h",
        "storage/state/rollout.h",
        "storage/state/notify/receivers.h",
        "storage/history/compress.h",
        "storage/history/history.h",
    ],
}

# Third-party headers (or folders of headers), and the folders that wrap them.
LIBRARY_OWNERS = {
    "archive.h": ["opa/bundle"],
    "curl": ["base", "net/http", "rego/host"],
    "gnutls": ["net/http"],
    "lmdb.h": ["storage/kv", "storage/raft"],
    "microhttpd.h": ["net/http"],
    "msgpack": ["value"],
    "msgpack.h": ["value"],
    "nghttp2": ["net/grpc"],
    "openssl/ssl.h": ["net/pki", "net/sp"],
    "nng/nng.h": ["net/sp"],
    "raft.h": ["storage/raft"],
    "seccomp.h": ["daemon"],
    "snappy-c.h": ["metrics/collect"],
    "yaml.h": ["value/yaml"],
    "zlib.h": ["net/http", "storage/kv", "storage/raft"],
    "zstd.h": ["storage/history", "storage/raft"],
}


def locate(path):
    """Returns (subsystem, folder): ("net", "http") for src/net/http/server_tls.c."""
    parts = path.split("/")
    for prefix, folder in LAYER_OF_PATH.items():
        if path.startswith(prefix):
            return parts[1], folder
    return parts[1], parts[2] if len(parts) > 3 else "."


def folder_order(subsystem):
    return FOLDER_ORDER.get(subsystem, ".").split()


def is_inside(path, folders):
    return any(path.startswith(f"src/{folder}/") for folder in folders)


def may_use_subsystem(user, provider):
    subsystem, _ = locate(user)
    allowed = [subsystem, "base"] + DEPENDENCIES.get(subsystem, [])
    return is_inside(provider, allowed + ["value"] * (subsystem != "base"))


def is_upward(user, provider):
    """Returns true if `provider` is in a later folder of `user`'s subsystem."""
    (subsystem, low), (other, high) = locate(user), locate(provider)
    order = folder_order(subsystem)
    return (
        subsystem == other
        and low in order
        and high in order
        and order.index(high) > order.index(low)
    )


def project_includes():
    """Yields (file, line number, included file) for all of src/."""
    for path in files("src"):
        for number, header in includes(path):
            if "/" in header and exists(f"src/{header}"):
                yield path, number, f"src/{header}"


def object_files():
    """Returns {object file: source file} for the build in $builddir.

    Objects whose source is gone are ignored, and so are the variants that tests
    compile. Of several objects for one source, the newest is used.
    """
    build = os.environ.get("builddir", ".")
    candidates = collections.defaultdict(list)
    for parent, children, names in os.walk(os.path.join(build, "src")):
        children[:] = [child for child in children if not child.startswith(".")]
        for name in names:
            # Automake writes NAME.o, or TARGET-NAME.o for per-target flags.
            source = os.path.join(
                os.path.relpath(parent, build), name.split("-")[-1].removesuffix(".o") + ".c"
            )
            if name.endswith(".o") and not name.startswith("tests_") and exists(source):
                candidates[source].append(os.path.join(parent, name))
    return {max(objects, key=os.path.getmtime): source for source, objects in candidates.items()}


@functools.cache
def symbols():
    """Returns (source file, name, nm type letter) for every global symbol."""
    objects = object_files()
    if not objects:
        raise Skip("no object files: run it with make check, or set builddir")
    output = subprocess.check_output(["nm", "-A", "-P", "-g", *objects], text=True)
    rows = (line.split() for line in output.splitlines())
    return sorted((objects[row[0].removesuffix(":")], row[1], row[2]) for row in rows)


def references():
    """Yields (file, symbol, defining file) for references between files."""
    definitions = collections.defaultdict(list)
    for source, name, kind in symbols():
        if kind != "U" and name != "getaddrinfo":  # net/sp only wraps that of the C library.
            definitions[name].append(source)
    for source, name, kind in symbols():
        if kind == "U" and name in definitions:
            # A duplicate definition has its own rule; assume the nearest one.
            yield source, name, max(
                definitions[name],
                key=lambda other: (
                    locate(other)[0] == locate(source)[0],
                    may_use_subsystem(source, other),
                ),
            )


def every_folder_has_a_layer():
    for subsystem, folder in sorted({locate(path) for path in files("src", suffixes=(".c",))}):
        if subsystem not in DEPENDENCIES:
            yield f"src/{subsystem}: add it to DEPENDENCIES in layers.py"
        elif folder not in folder_order(subsystem):
            yield f"src/{subsystem}/{folder}: add it to FOLDER_ORDER in layers.py"


def includes_follow_the_layers():
    for path, number, header in project_includes():
        if not may_use_subsystem(path, header):
            yield f"{path}:{number}: {locate(path)[0]} may not use {header}"
        # A header directly in a subsystem's folder is shared by its folders.
        elif "." not in (locate(path)[1], locate(header)[1]) and is_upward(path, header):
            yield f"{path}:{number}: {header} is in a higher layer"


def symbols_follow_the_layers_between_subsystems():
    for path, name, provider in references():
        if not may_use_subsystem(path, provider):
            yield f"{path}: {locate(path)[0]} may not use {name} of {provider}"


def symbols_follow_the_layers_inside_subsystems():
    for path, name, provider in references():
        if is_upward(path, provider) and not re.fullmatch(UPWARD_REFERENCES.get(path, ""), name):
            yield f"{path}: {name} is in a higher layer, in {provider}"


def files_have_no_call_cycle():
    for folder in ACYCLIC_FOLDERS:
        graph = collections.defaultdict(dict)
        for path, name, provider in references():
            if is_inside(path, [folder]) and is_inside(provider, [folder]):
                graph[path][provider] = name
        try:
            graphlib.TopologicalSorter(graph).prepare()
        except graphlib.CycleError as error:
            cycle = error.args[1][::-1]  # graphlib lists each file before the one that uses it.
            yield "call cycle: " + "; ".join(
                f"{user} uses {graph[user][provider]} of {provider}"
                for user, provider in zip(cycle, cycle[1:])
            )


def global_functions_are_defined_once():
    """Given two definitions in different archives, the linker silently picks one."""
    definitions = collections.defaultdict(list)
    for source, name, kind in symbols():
        if kind == "T" and name != "main":
            definitions[name].append(source)
    for name, paths in definitions.items():
        if len(paths) > 1:
            yield f"{name} is defined in {' and '.join(paths)}"


def cli_and_libregent_need_no_library_of_the_daemons():
    """configure --disable-daemons builds them without libraft, LMDB and nng."""
    build = os.environ.get("builddir", ".")
    for name in ("regent", ".libs/libregent.so"):
        path = os.path.join(build, name)
        if not os.path.exists(path):
            raise Skip(f"no {name}: run it with make check, or set builddir")
        dynamic = subprocess.check_output(["readelf", "-d", path], text=True)
        for library in re.findall(r"\[(lib(?:raft|lmdb|nng)\.so.*)\]", dynamic):
            yield f"{name} needs {library}, which only the daemons may use"


def private_headers_stay_in_their_subsystem():
    for path, number, header in project_includes():
        owner, _ = locate(header)
        name = header.removeprefix("src/")
        if owner != locate(path)[0] and (
            name.endswith("internal.h") or name not in PUBLIC_HEADERS.get(owner, [name])
        ):
            yield f"{path}:{number}: {name} is private to {owner}"


def includes_are_not_relative():
    for path in files("src"):
        for number, header in includes(path):
            if "../" in header:
                yield f"{path}:{number}: write the path from src/, without ../"


def files_with_embed_include_its_header():
    """Without base/embed.h, ccache misses a change of the embedded file."""
    for path in files("src", "tests"):
        headers = [header for _, header in includes(path)]
        for number, line in code_lines(path):
            if line.startswith("#embed") and "base/embed.h" not in headers:
                yield f"{path}:{number}: include base/embed.h"


def headers_have_no_include_cycle():
    graph = collections.defaultdict(set)
    for path, _, header in project_includes():
        graph[path].add(header)
    try:
        graphlib.TopologicalSorter(graph).prepare()
    except graphlib.CycleError as error:
        yield "include cycle: " + " <- ".join(error.args[1])


def third_party_headers_stay_in_their_wrapper():
    for path in files("src"):
        for number, header in includes(path, "<"):
            owners = LIBRARY_OWNERS.get(header) or LIBRARY_OWNERS.get(header.split("/")[0])
            if owners and not is_inside(path, owners):
                yield f"{path}:{number}: only {', '.join(owners)} may " f"include <{header}>"


def only_the_top_file_names_the_daemon_struct():
    """A component receives the components that it uses, never the whole daemon."""
    for daemon in ("controller", "agent"):
        top_file = f"src/{daemon}/{daemon}.c"
        for path in files(f"src/{daemon}"):
            numbers = [
                number
                for number, line in code_lines(path)
                if re.search(rf"\bstruct {daemon}\b", line)
            ]
            if numbers and path != top_file:
                yield f"{path}:{numbers[0]}: only {top_file} may name " f"struct {daemon}"


RULES = [
    every_folder_has_a_layer,
    includes_follow_the_layers,
    symbols_follow_the_layers_between_subsystems,
    symbols_follow_the_layers_inside_subsystems,
    files_have_no_call_cycle,
    global_functions_are_defined_once,
    cli_and_libregent_need_no_library_of_the_daemons,
    private_headers_stay_in_their_subsystem,
    includes_are_not_relative,
    files_with_embed_include_its_header,
    headers_have_no_include_cycle,
    third_party_headers_stay_in_their_wrapper,
    only_the_top_file_names_the_daemon_struct,
]
