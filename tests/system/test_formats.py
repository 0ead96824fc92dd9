"""Tests on-disk compatibility: the current version starts from a data directory, whichever version
of libraft wrote it, and refuses one that it cannot read. test_archives.py checks that all of a
predecessor's data is kept.

Also tests that every name that members must agree on belongs to a cluster format.
"""
import glob
import hashlib
import json
import os
import re
import shutil
import subprocess
import zipfile

import pytest
from harness.fleet import OK, SOURCE, run_regent, wait_until, write

LIMIT_KEYS = "minimum", "maximum", "maxLength", "maxItems", "maxProperties"
STORED = sorted(glob.glob(os.path.join(SOURCE, "tests", "lib", "data", "*.zip")))


def start_from(fleet, stored, skipped=()):
    """Restarts the only controller on an archive's files, except those under `skipped`."""
    controller = fleet.any()
    controller.stop()
    shutil.rmtree(controller.folder)
    with zipfile.ZipFile(stored) as packed:
        packed.extractall(
            controller.folder, [name for name in packed.namelist() if not name.startswith(skipped)]
        )
    fleet.start()


@pytest.mark.parametrize("stored", STORED, ids=os.path.basename)
def test_the_data_of_a_released_version_is_started_from(make_fleet, stored):
    fleet = make_fleet(1)
    start_from(fleet, stored)
    target = fleet.regent_json("target", "show", "eu/shop/deployment/web")
    assert target["spec"]["max"] == 5 and target["desired"] == 2
    circuit = fleet.regent_json("circuit", "show", "eu/shop/circuit/pay")
    assert circuit["state"] == "open" and circuit["override"]["note"] == "kept"
    assert fleet.regent_json("data", "show", "calendar")["document"] == [1, 2]
    assert fleet.regent_json("auth", "role", "list")[0]["principal"] == "ann"
    assert fleet.regent_json("bundle", "show", "--region", "eu")["version"] == 1
    # The restored state accepts writes.
    assert (
        fleet.regent("target", "override", "eu/shop/deployment/web", "--replicas", "4").code == OK
    )


@pytest.mark.parametrize("libraft", ["0.15", "0.22"])
def test_state_is_rebuilt_from_the_snapshot_and_log_of_either_libraft(make_fleet, libraft):
    fleet = make_fleet(1)
    start_from(
        fleet,
        os.path.join(SOURCE, "tests", "lib", "data", f"0.1.0-libraft-{libraft}.zip"),
        skipped="state/",
    )
    fleet.any().wait_log("installed snapshot")
    # The documents are in the snapshot and in the log after it.
    for name, document in ("calendar", [1, 2]), ("recent", 1):
        assert fleet.regent_json("data", "show", name)["document"] == document


def test_there_is_such_data():
    assert STORED


def test_newer_format_is_refused_with_the_version_that_wrote_it(make_fleet):
    fleet = make_fleet(1)
    controller = fleet.any()
    controller.stop()
    member = os.path.join(controller.folder, "member")
    with open(member, encoding="utf-8") as file:
        text = file.read()
    write(controller.folder, "member", text.replace("regent-member ", "regent-member 9", 1))
    write(controller.folder, "version", "9.8.7\n")
    controller.start(wait=False)
    wait_until(lambda: not controller.is_running(), 20, "the controller exits")
    controller.wait_log("use regentd 9.8.7")


@pytest.mark.parametrize("options", [[], ["--check"]])
def test_log_in_the_files_of_libraft_is_refused(make_fleet, options):
    controller = make_fleet(1).any()
    controller.stop()
    raft = os.path.join(controller.folder, "raft")
    os.rename(f"{raft}/log.mdb", f"{raft}/vote")
    result = subprocess.run(controller.argv + options, capture_output=True, text=True, timeout=60)
    assert result.returncode == 1 and "earlier development build" in result.stderr, result
    assert os.listdir(raft) == ["vote"]


def read_source(path):
    """Returns a file of the repository without its C comments."""
    with open(os.path.join(SOURCE, path), encoding="utf-8") as file:
        return re.sub(r"/\*.*?\*/", "", file.read(), flags=re.S)


def schema_names(path, schema):
    """Yields the fields and the choices of a JSON Schema, as format_additions.c names them. Limits
    are included as PATH:LIMITS, because an older member would refuse a value beyond its own.
    """
    limits = [f"{key}={schema[key]}" for key in LIMIT_KEYS if key in schema]
    # Only the description has the range of a duration.
    limits += re.findall(r"\((\w+) to (\w+)\)$", schema.get("description", ""))
    if limits and not path.startswith("rego."):
        yield f"{path}:" + ",".join(x if isinstance(x, str) else "..".join(x) for x in limits)
    for choice in schema.get("enum", ()):
        yield f"{path}={choice}"
    for name, field in schema.get("properties", {}).items():
        yield f"{path}.{name}"
        yield from schema_names(f"{path}.{name}", field)
    if "items" in schema:
        yield from schema_names(path, schema["items"])
    for part in [*schema.get("anyOf", ()), *schema.get("oneOf", ())]:
        yield from schema_names(path, part)


def command_names():
    def arguments(text):
        return re.findall(r"\bARG\((\w+),", text)

    table = read_source("src/storage/state/command.def")
    for name, body in re.findall(r"^(?:COMMAND|FREEING)\(\w+, (\w+),(.*?)^END", table, re.M | re.S):
        yield f"command.{name}"
        yield from (f"command.{name}.{argument}" for argument in arguments(body))
    for file, path in ("decision", "rows"), ("breaker", "rows.circuit"):
        for name in arguments(read_source(f"src/storage/state/{file}_args.def")):
            yield f"command.decide.{path}.{name}"
    for name in re.findall(
        r'^FORMAT\(\w+, "(\w+)"', read_source("src/api/notify_formats.def"), re.M
    ):
        yield f"command.add_receiver.format={name}"


def enum_names():
    """Yields the values of the enumerations that commands write to rows."""
    header = read_source("src/api/row/row.h").replace("\\\n", "")
    for macro, path in {
        "STATES": "decide.rows.circuit.state",
        "SIZES": "decide.rows.status.size",
        "ROLES": "grant_role.role",
        "STEPS": "record_verdict.step",
        "PHASES": "record_verdict.to",
        "VERDICTS": "record_verdict.verdict",
    }.items():
        [values] = re.findall(rf"#define ROW_{macro}\(X\)(.*)", header)
        yield from (f"command.{path}={value}" for value in re.findall(r'"(\w+)"', values))


def rego_names():
    """Yields what a policy can use: functions, fields of its input, and the built-in rules."""
    for name in re.findall(r'^X\(\w+, "(.+?)"', read_source("src/rego/builtin/builtin.def"), re.M):
        yield f"rego.{name}"
    for kind in "scaling", "circuit":
        for part, path in ("input", "rego.input"), ("answer", "rego"):
            with open(f"{SOURCE}/src/decision/policy/schema/{kind}-{part}.json", "rb") as file:
                yield from (n for n in schema_names(path, json.load(file)) if "=" not in n)
    kinds = read_source("src/decision/policy/rule_kinds.def")
    yield from (f"rego.{name}" for name in re.findall(r'^RULE\(\w+, "(\w+)"', kinds, re.M))
    policy = read_source("policies/scaling/scaling.rego")
    for name in re.findall(r"^(?:default )?([a-z]\w*)", policy, re.M):
        if name not in ("package", "import", "else"):
            yield f"rego.regent.scaling.{name}"


def current_names():
    schemas = {
        name: run_regent("help", name, "--schema").json()
        for name in ("target", "circuit", "settings")
    }
    bundle = schemas.pop("settings")["properties"]
    return {
        *command_names(),
        *enum_names(),
        *(name for kind, schema in schemas.items() for name in schema_names(kind, schema)),
        *(f"bundle.{key}" for key in bundle),
        *schema_names("rollout", bundle["rollout"]),
        *rego_names(),
    }


# Without their hashes, editing the recorded files would hide a break.
FROZEN = {
    "format-1.txt": "2a9779e566bbfd05",
    "format-1-log.bin": "8e04a84faf05342d",
    "format-2.txt": "b8b1f8b6439ce95a",
    "format-2-log.bin": "3d1dab380a3f48fd",
    "archives/58ce651e.txz": "0d3ec0e9e649bd63",
    "archives/68764fe61.txz": "3d09671d9dff150d",
    "archives/format-2.txz": "1da845bd019b7db3",
}
LAST_FROZEN = 2


def frozen_names(number):
    return set(read_source(f"tests/lib/data/format-{number}.txt").split())


def additions():
    """Returns the format of each name in format_additions.c."""
    entries = re.findall(r'\{ (\d+), "(.+?)" \}', read_source("src/api/format_additions.c"))
    return {name: int(number) for number, name in entries}


def with_parts(names):
    """Returns the prefixes of the fields, values and limits below the names."""
    return tuple(name + separator for name in names for separator in ".=:")


def test_every_name_has_a_cluster_format():
    """Without its format, a new name would be accepted while a member cannot handle it."""
    frozen = set().union(*map(frozen_names, range(1, LAST_FROZEN + 1)))
    later = {name for name, number in additions().items() if number > LAST_FROZEN}
    names = current_names() | set(additions())
    unlisted = [name for name in names - frozen - later if not name.startswith(with_parts(later))]
    assert not sorted(unlisted), f"list these in format_additions.c, as format {LAST_FROZEN + 1}"
    assert not sorted(frozen - names), "every version must keep the earlier names and their limits"


@pytest.mark.parametrize("number", range(2, LAST_FROZEN + 1))
def test_frozen_format_keeps_its_additions(number):
    added = {name for name, each in additions().items() if each == number}
    assert added <= frozen_names(number)
    assert all(name.startswith(with_parts(added)) for name in frozen_names(number) - added)


@pytest.mark.parametrize("name", FROZEN)
def test_frozen_file_is_unchanged(name):
    with open(os.path.join(SOURCE, "tests", "lib", "data", name), "rb") as file:
        assert hashlib.file_digest(file, "sha256").hexdigest().startswith(FROZEN[name])
