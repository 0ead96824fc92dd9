"""What an operator does: bundles, targets, circuits, over the admin socket."""
import hashlib
import json
import os
import pty
import select
import socket
import subprocess
import threading
import time

import pytest
import wire
from fleet import (FAILED, NOTFOUND, OK, REFUSED, SLOW, USAGE, make_bundle,
                   program, run_regent, until, write)


def push(fleet, folder, region, *words):
    return fleet.regent("bundle", "push", str(folder), "--region", region,
                        *words, "--json")


def active(fleet, region):
    return fleet.ask_json("bundle", "show", "--region", region)


# -- bundles ------------------------------------------------------------------


def test_a_pushed_bundle_is_listed_and_active(dev, tmp_path):
    answer = push(dev, make_bundle(str(tmp_path)), "a1", "--note", "the first")
    assert answer.code == OK, answer
    assert answer.json()["version"] == 1
    [row] = dev.ask_json("bundle", "list", "--region", "a1")
    assert row["note"] == "the first"
    assert "scaling/scaling.rego" in row["files"]
    shown = active(dev, "a1")
    assert shown["version"] == 1 and shown["sha256"] == row["sha256"]
    assert shown["activation"] == answer.json()["activation"]


def test_a_push_without_activation_lets_the_active_version_decide_on(
        dev, tmp_path):
    folder = make_bundle(str(tmp_path))
    push(dev, folder, "a2")
    before = active(dev, "a2")
    make_bundle(folder, data={"thresholds": {"max_replicas": 3}})
    answer = push(dev, folder, "a2", "--no-activate")
    assert answer.code == OK and answer.json()["version"] == 2
    assert active(dev, "a2") == before
    assert [v["version"] for v in
            dev.ask_json("bundle", "list", "--region", "a2")] == [1, 2]
    version = dev.ask_json("bundle", "show", "--region", "a2",
                           "--version", "2")
    assert version["version"] == 2
    answer = dev.regent("bundle", "activate", "--region", "a2",
                        "--version", "2", "--json")
    assert answer.code == OK, answer
    after = active(dev, "a2")
    assert after["version"] == 2 and after["previous"] == 1


def test_a_rollback_is_a_new_activation_of_the_version_before(dev, tmp_path):
    folder = make_bundle(str(tmp_path))
    push(dev, folder, "a3")
    make_bundle(folder, data={"thresholds": {"max_replicas": 2}})
    push(dev, folder, "a3")
    second = active(dev, "a3")
    assert second["version"] == 2
    answer = dev.regent("bundle", "rollback", "--region", "a3", "--note",
                        "it was worse", "--json")
    assert answer.code == OK, answer
    after = active(dev, "a3")
    assert after["version"] == 1 and after["kind"] == "rollback"
    assert after["activation"] > second["activation"]
    assert after["note"] == "it was worse"


def test_rollbacks_pass_over_what_never_decided(dev, tmp_path):
    folder = make_bundle(str(tmp_path))
    for words in ((), ("--no-activate",), (), ()):
        assert push(dev, folder, "a3b", *words).code == OK
    for version in (3, 1):
        assert dev.regent("bundle", "rollback", "--region",
                          "a3b").code == OK
        assert active(dev, "a3b")["version"] == version


KEY = ("--verification-key", "secret", "--signing-alg", "HS256")


def test_what_is_pushed_is_what_was_verified(dev, tmp_path):
    """The path is a pipe: whoever opens it again reads another bundle."""
    texts = []
    for name, words in (("signed", ("--signing-key", "secret",
                                    "--signing-alg", "HS256")), ("other", ())):
        folder = make_bundle(str(tmp_path / name),
                             manifest={"revision": name})
        made = str(tmp_path / f"{name}.tar.gz")
        assert run_regent("build", "-b", folder, "-o", made,
                          *words).code == OK
        with open(made, "rb") as file:
            texts.append(file.read())
    pipe = str(tmp_path / "b.tar.gz")
    os.mkfifo(pipe)

    def give():
        for text in (texts[0], texts[1]):
            with open(pipe, "wb") as file:
                file.write(text)
            time.sleep(.3)  # who read to the end has closed it

    thread = threading.Thread(target=give, daemon=True)
    thread.start()
    assert push(dev, pipe, "a9", *KEY).code == OK
    assert active(dev, "a9")["sha256"] == hashlib.sha256(texts[0]).hexdigest()
    assert push(dev, pipe, "a9", *KEY).code == REFUSED
    thread.join()
    assert active(dev, "a9")["version"] == 1


def test_a_signed_folder_is_pushed_and_a_changed_one_is_not(dev, tmp_path):
    folder = make_bundle(str(tmp_path / "here"), manifest={"revision": "1"})
    assert run_regent("sign", "-b", folder, "--signing-key", "secret",
                      "--signing-alg", "HS256", "-o", folder).code == OK
    moved = str(tmp_path / "there")
    os.rename(folder, moved)
    assert push(dev, moved, "a10", *KEY).code == OK
    write(moved, "scaling/more.rego", "package scaling\n")
    answer = push(dev, moved, "a10", *KEY)
    assert answer.code == REFUSED
    assert "scaling/more.rego not included" in answer.err
    assert push(dev, moved, "a10", *KEY[2:]).code == REFUSED, "without a key"


def says(tmp_path, replicas):
    write(str(tmp_path), "scaling.rego",
          f"package scaling\n\ndesired_replicas := {replicas}\n")
    return str(tmp_path)


def at_a_terminal(dev, answer, *words):
    """How regent ends there, and what it shows."""
    own, terminal = pty.openpty()
    p = subprocess.Popen([program("regent"), *words, "--socket",
                          dev.any().socket],
                         stdin=terminal, stderr=terminal,
                         stdout=subprocess.DEVNULL)
    os.close(terminal)
    shown = b""
    while b"[y/N]" not in shown:
        shown += os.read(own, 1024)  # EIO where it ends without a question
    os.write(own, answer)
    code = p.wait(60)
    os.close(own)
    return code, shown.decode()


def test_a_version_is_tried_before_it_decides(dev, tmp_path):
    assert push(dev, says(tmp_path, 3), "a11").code == OK
    assert dev.regent("target", "put", "a11/shop/deployment/web", "-",
                      stdin="{min: 1, max: 9}").code == OK
    odd = says(tmp_path, '{"web": "x", "pay": 4}[input.deployment]')
    answer = push(dev, odd, "a11", "--strict")
    assert answer.code == REFUSED and "expected a number" in answer.err
    words = ("bundle", "push", odd, "--region", "a11")
    code, shown = at_a_terminal(dev, b"n\n", *words)
    assert code == REFUSED and "a11/shop/deployment/web  3" in shown
    assert active(dev, "a11")["version"] == 1
    assert at_a_terminal(dev, b"y\n", *words)[0] == OK
    assert active(dev, "a11")["version"] == 2
    answer = push(dev, says(tmp_path, "input.nothing"), "a11")
    assert answer.code == OK, "nobody is there to be asked"
    assert dev.regent("bundle", "rollback", "--region", "a11").code == OK


def test_a_rollback_without_an_earlier_version_is_refused(dev, tmp_path):
    push(dev, make_bundle(str(tmp_path)), "a4")
    before = active(dev, "a4")
    answer = dev.regent("bundle", "rollback", "--region", "a4")
    assert answer.code in (REFUSED, NOTFOUND), answer
    assert active(dev, "a4") == before


def test_a_version_that_is_not_there_cannot_be_activated(dev, tmp_path):
    push(dev, make_bundle(str(tmp_path)), "a5")
    answer = dev.regent("bundle", "activate", "--region", "a5",
                        "--version", "7")
    assert answer.code in (REFUSED, NOTFOUND), answer
    assert active(dev, "a5")["version"] == 1


def test_a_region_without_a_bundle_follows_that_of_all_regions(dev, tmp_path):
    assert push(dev, make_bundle(str(tmp_path)), "*").code == OK
    assert active(dev, "elsewhere")["region"] == "*"


def test_bundles_regions_and_agents_are_removed(dev, tmp_path):
    folder = make_bundle(str(tmp_path))
    push(dev, folder, "gone")
    make_bundle(folder, data={"thresholds": {"max_replicas": 3}})
    push(dev, folder, "gone")
    answer = dev.regent("bundle", "delete", "--region", "gone",
                        "--version", "2")
    assert answer.code == REFUSED and "activate another" in answer.err, answer
    assert dev.regent("bundle", "delete", "--region", "gone",
                      "--version", "1").code == OK
    assert [v["version"] for v in
            dev.ask_json("bundle", "list", "--region", "gone")] == [2]
    answer = dev.regent("region", "delete", "gone")
    assert answer.code == REFUSED and "bundle delete" in answer.err, answer
    assert dev.regent("bundle", "delete", "--region", "gone").code == OK
    assert "gone" not in dev.regent("status").out
    assert "gone" in dev.regent("region", "list").out
    assert dev.regent("region", "delete", "gone").code == OK
    assert "gone" not in dev.regent("region", "list").out
    answer = dev.regent("region", "delete", "gone")
    assert answer.code == NOTFOUND and "region list" in answer.err, answer
    answer = dev.regent("agent", "delete", "nobody")
    assert answer.code == NOTFOUND and "agent list" in answer.err, answer


def test_an_agent_that_is_gone_is_removed(make_fleet):
    fleet = make_fleet(0)
    agent = fleet.agent("n1", "eu")
    until(lambda: fleet.ask_json("agent", "list"), 20, "it enrolled")
    agent.stop()
    assert fleet.regent("agent", "delete", "n1").code == OK
    assert fleet.ask_json("agent", "list") == []


def test_an_archive_is_pushed_like_its_folder(dev, tmp_path):
    import tarfile
    folder = make_bundle(str(tmp_path / "b"))
    path = str(tmp_path / "b.tar.gz")
    with tarfile.open(path, "w:gz") as archive:
        archive.add(folder, arcname=".")
    answer = push(dev, path, "a6")
    assert answer.code == OK, answer
    [row] = dev.ask_json("bundle", "list", "--region", "a6")
    assert "scaling/scaling.rego" in row["files"]


# -- lists and revisions --------------------------------------------------------


def put_many(c, count):
    """As many at once as a session may ask."""
    with wire.Admin(c.socket, seconds=60 * SLOW) as session:
        for begin in range(0, count, 50):
            numbers = range(begin, min(begin + 50, count))
            for n in numbers:
                session.send_write("target put", key=f"eu/p/d/t{n:04}",
                                   spec={"min": 1, "max": 2})
            for _ in numbers:
                assert session.receive()["code"] == "OK"


def test_lists_are_whole_and_changes_are_told_from_a_revision(make_fleet):
    fleet = make_fleet(0)
    count = 1200  # more than one answer has
    put_many(fleet.any(), count)
    rows = fleet.ask_json("target", "list")
    assert [row["key"] for row in rows] == \
        [f"eu/p/d/t{n:04}" for n in range(count)]
    assert len(fleet.ask_json("target", "list", "--limit", "1100")) == 1100
    answer = fleet.regent("target", "list", "--stale")
    assert answer.err.count("stale data from") == 1, answer.err
    assert "newest 100" in fleet.regent("audit", "list").err
    key, revision = rows[7]["key"], rows[7]["revision"]
    answer = fleet.regent("target", "set", key, "2", "--if-revision",
                          str(revision - 1))
    assert answer.code == REFUSED, answer
    assert f"is at revision {revision}, not" in answer.err, answer
    since = fleet.ask_json("status")["revision"]
    assert fleet.regent("target", "set", key, "2", "--if-revision",
                        str(revision)).code == OK
    watch = fleet.regent("watch", "--since", str(since), "--once", "--json")
    assert [(row["key"], row["value"]["desired"]) for row in watch.lines()] \
        == [(key, 2)], watch
    watch = fleet.regent("watch", "--since", "0", "--once")
    assert len(watch.out.splitlines()) == count, watch.err


# -- targets and circuits -----------------------------------------------------


def test_a_target_is_put_shown_listed_and_deleted(dev, tmp_path):
    file = write(str(tmp_path), "t.yaml",
                 "min: 2\nmax: 5\nlabels: {team: shop}\n")
    put = dev.ask_json("target", "put", "b1/shop/deployment/web", file)
    assert put["key"] == "b1/shop/deployment/web"
    shown = dev.ask_json("target", "show", "b1/shop/deployment/web")
    assert shown["spec"] == {"min": 2, "max": 5, "labels": {"team": "shop"}}
    assert shown["desired"] == 2
    # Its own revision may be that of a decision since.
    assert shown["changed"]["revision"] == put["revision"]
    assert shown["changed"]["by"].endswith("@1")
    rows = dev.ask_json("target", "list", "--region", "b1")
    assert [row["key"] for row in rows] == ["b1/shop/deployment/web"]
    answer = dev.regent("target", "delete", "b1/shop/deployment/web")
    assert answer.code == OK, answer
    assert dev.ask_json("target", "list", "--region", "b1") == []
    answer = dev.regent("target", "show", "b1/shop/deployment/web")
    assert answer.code == NOTFOUND
    assert "b1/shop/deployment/web" in answer.err


def test_each_of_many_commands_is_done(dev):
    """The answer of one must never be that of another."""
    keys = [f"b12/shop/deployment/k{n}" for n in range(20)]
    for key in keys:
        put = dev.ask_json("target", "put", key, "-",
                           stdin="min: 1\nmax: 3\n")
        assert put["key"] == key
    rows = dev.ask_json("target", "list", "--region", "b12")
    assert {row["key"] for row in rows} == set(keys)


def test_a_target_put_again_keeps_its_place_and_moves_its_revision(dev):
    first = dev.ask_json("target", "put", "b2/shop/deployment/web", "-",
                         stdin="min: 1\nmax: 3\n")
    again = dev.ask_json("target", "put", "b2/shop/deployment/web", "-",
                         stdin='{"min": 2, "max": 4}')
    assert again["revision"] > first["revision"]
    [row] = dev.ask_json("target", "list", "--region", "b2")
    assert row["spec"] == {"min": 2, "max": 4}


def test_the_audit_says_what_a_put_changed(dev):
    key = "b13/shop/deployment/web"
    for spec, note in (("{min: 1, max: 6}", "new"),
                       ("{min: 1, max: 4711}", "black friday")):
        assert dev.regent("target", "put", key, "-", "--note", note,
                          stdin=spec).code == OK
    [row] = dev.ask_json("audit", "list", "--limit", "1")
    assert row["changes"] == [{"field": "max", "was": 6, "is": 4711}]
    said = dev.regent("audit", "list", "--limit", "1").out
    assert "max: 6 -> 4711" in said and "black friday" in said


def test_a_circuit_is_put_shown_listed_and_deleted(dev):
    key = "b3/shop/circuit/payments"
    dev.ask_json("circuit", "put", key, "-",
                 stdin="service: payments\nmin_volume: 7\n")
    shown = dev.ask_json("circuit", "show", key)
    assert shown["spec"] == {"service": "payments", "min_volume": 7}
    assert shown["state"] == "closed"
    rows = dev.ask_json("circuit", "list", "--region", "b3")
    assert [row["key"] for row in rows] == [key]
    assert dev.regent("circuit", "delete", key).code == OK
    assert dev.regent("circuit", "show", key).code == NOTFOUND
    assert dev.regent("circuit", "delete", key).code == NOTFOUND


@pytest.mark.parametrize("kind, key, spec, near", [
    ("target", "b4/shop/deployment/web", "min: 1\nmaxx: 3\n", "max"),
    ("target", "b4/shop/deployment/web", '{"dependson": []}', "depends_on"),
    ("circuit", "b4/shop/circuit/pay", "min_volum: 3\n", "min_volume"),
    ("circuit", "b4/shop/circuit/pay", "service: pay\nsettings: {sucesses: 3}\n",
     "successes"),
])
def test_an_unknown_field_is_refused_with_the_nearest_one(
        dev, kind, key, spec, near):
    answer = dev.regent(kind, "put", key, "-", stdin=spec)
    assert answer.code == REFUSED, answer
    assert near in answer.err, answer
    assert dev.regent(kind, "show", key).code == NOTFOUND


@pytest.mark.parametrize("spec, cause", [
    ("min: 5\nmax: 2\n", "min"),
    ("min: -1\n", "min"),
    ("min: two\n", "min"),
    ("min: 1.5\n", "min"),
    ("max: 1000000000000\n", "max"),
    ("min: 1\nmax: 2\nmode: perhaps\n", "mode"),
    ("min: 1\nmax: 2\ndepends_on: [b5/shop/deployment/web]\n",
     "b5/shop/deployment/web"),
    ("min: 1\nmax: 2\nsettings: {window_s: 1}\n", "window_s"),
    ("- a\n- list\n", "fields"),
    ("min: [1\n", ""),
    ('{"min": 1', ""),
    ("", "is empty"),
])
def test_a_target_that_makes_no_sense_is_refused(dev, spec, cause):
    key = "b5/shop/deployment/web"
    answer = dev.regent("target", "put", key, "-", stdin=spec)
    assert answer.code == REFUSED, answer
    assert cause in answer.err, answer
    assert dev.regent("target", "show", key).code == NOTFOUND


@pytest.mark.parametrize("key", [
    "web", "b6/shop/web", "b6/shop/circuit/pay", "b6//deployment/web",
    "b6/shop/deployment/web/more", "b6/shop/deployment/we b",
    "b6/shop/deployment/" + "x" * 64, "*/shop/deployment/web",
    "b6/shop/deployment/wéb",
])
def test_a_target_with_a_wrong_key_is_refused(dev, key):
    answer = dev.regent("target", "put", key, "-", stdin="min: 1\n")
    assert answer.code == REFUSED, answer
    assert answer.err.startswith("regent: ") and answer.err.endswith("\n")


def test_a_file_that_is_not_there_is_refused_by_name(dev, tmp_path):
    path = str(tmp_path / "nowhere.yaml")
    answer = dev.regent("target", "put", "b7/shop/deployment/web", path)
    assert answer.code == REFUSED and path in answer.err, answer


def test_a_circuit_is_forced_and_released(dev):
    key = "b8/shop/circuit/payments"
    dev.ask_json("circuit", "put", key, "-", stdin="service: payments\n")
    answer = dev.regent("circuit", "force", key, "open", "--note", "incident")
    assert answer.code == OK, answer
    shown = dev.ask_json("circuit", "show", key)
    assert shown["mode"] == "forced_open"
    assert shown["forced"]["note"] == "incident"
    assert dev.regent("circuit", "force", key, "closed").code == OK
    assert dev.ask_json("circuit", "show", key)["mode"] == "forced_closed"
    assert dev.regent("circuit", "release", key).code == OK
    shown = dev.ask_json("circuit", "show", key)
    assert shown["mode"] not in ("forced_open", "forced_closed")
    assert "forced" not in shown


def test_no_text_of_others_commands_the_terminal(dev):
    """What somebody noted is a text, on one line of a table."""
    key = "b13/shop/circuit/payments"
    dev.ask_json("circuit", "put", key, "-", stdin="service: payments\n")
    note = "red \x1b[31m, \x9b2J, bell \a\nand another line"
    assert dev.regent("circuit", "force", key, "open",
                      "--note", note).code == OK
    for words in (["audit", "list"], ["circuit", "show", key], ["status"],
                  ["explain", "circuit", key]):
        answer = dev.regent(*words)
        assert answer.code == OK and "red " in answer.out, answer
        assert not set(answer.out) & set("\x1b\x9b\a"), answer
    rows = dev.regent("audit", "list").out.splitlines()
    assert not any(row.startswith("and another") for row in rows), rows


def test_status_says_whether_all_is_well_and_how_to_go_on(make_fleet, tmp_path):
    fleet = make_fleet(0)
    agent = fleet.agent("n1", "eu")

    def said():
        return fleet.regent("status").out
    until(lambda: "1/1 agents reporting" in said(), 30, said)
    assert said().startswith("Healthy") and "No bundle is active" in said()
    key = "eu/shop/circuit/pay"
    fleet.ask_json("circuit", "put", key, "-", stdin="service: pay\n")
    fleet.ask_json("bundle", "push", make_bundle(str(tmp_path)), "--region", "eu",
                   "--note", "the first")
    fleet.ask_json("circuit", "force", key, "open", "--note", "incident 42")
    assert f"= {key} forced_open" in said() and f"    regent circuit release {key}\n" in said()
    until(lambda: said().startswith("Healthy since 20"), 30, said)
    assert "the first" in said()
    agent.kill()
    until(lambda: "? 1 of 1 agents are not reporting\n    regent agent list" in said(), 60, said)
    assert said().startswith("Degraded")


def test_status_misses_a_member_at_once(make_fleet):
    fleet = make_fleet(3)
    gone, asked = fleet.followers()
    until(lambda: "3/3 members up" in asked.regent("status").out, 30, "all are there")
    gone.kill()
    until(lambda: "2/3 members up" in (out := asked.regent("status").out) and
          out.startswith("Degraded"), 30, lambda: asked.regent("status"))


def test_the_end_of_a_key_is_enough_where_no_other_ends_so(dev):
    key = "b16/shop/circuit/alone"
    dev.ask_json("circuit", "put", key, "-", stdin="service: alone\n")
    assert dev.ask_json("circuit", "force", "alone", "open", "--until", "18:00")["key"] == key
    held = dev.ask_json("circuit", "show", "circuit/alone")["forced"]
    assert abs(held["until"] // 10 ** 9 % 86400 - 18 * 3600) < 60 * SLOW
    for words in ("plot", "circuit"), ("decisions", "--target"):
        until(lambda words=words: key in dev.regent(*words, "alone").out, 30, words)
    answer = dev.regent("circuit", "force", "alone", "ajar")
    assert answer.code == REFUSED and "Did you mean" not in answer.err, answer
    for word in "explain circuit", "circuit release":
        answer = dev.regent(*word.split(), "alone")
        assert answer.code == OK and key in answer.out, answer
    answer = dev.regent("circuit", "delete", "alone")
    assert answer.code == REFUSED and f"Did you mean {key}?" in answer.err, answer


def test_the_end_of_a_key_is_refused_with_the_keys_that_end_so(dev):
    for region in ("b14", "b15"):
        dev.ask_json("circuit", "put", f"{region}/shop/circuit/hurry", "-",
                     stdin="service: hurry\n")
    for words in (("force", "hurry", "open"), ("show", "circuit/hurry")):
        answer = dev.regent("circuit", *words)
        assert answer.code == REFUSED, answer
        assert "Did you mean b14/shop/circuit/hurry?" in answer.err, answer
        assert "Did you mean b15/shop/circuit/hurry?" in answer.err, answer
    for word in "hury", "b14/shop/circuit/hrury":
        assert "Did you mean b14/shop/circuit/hurry?" in dev.regent("explain", "circuit", word).err
    for word in ("ry", "no/where/at/all"):
        answer = dev.regent("explain", "circuit", word)
        assert "Did you mean" not in answer.err, answer


def test_forcing_a_circuit_into_no_state_there_is_is_refused(dev):
    key = "b9/shop/circuit/payments"
    dev.ask_json("circuit", "put", key, "-", stdin="service: payments\n")
    answer = dev.regent("circuit", "force", key, "ajar")
    assert answer.code == REFUSED, answer
    # A tick may decide it meanwhile: that leaves what an operator set.
    shown = dev.ask_json("circuit", "show", key)
    assert shown["mode"] == "auto" and shown["state"] == "closed"
    answer = dev.regent("circuit", "force", "b9/shop/circuit/other", "open")
    assert answer.code == NOTFOUND, answer


def test_people_get_a_table_with_a_head(dev):
    dev.ask_json("target", "put", "b10/shop/deployment/web", "-",
                 stdin="min: 3\nmax: 9\n")
    answer = dev.regent("target", "list", "--region", "b10")
    head, row = answer.out.splitlines()
    assert head.split()[:2] == ["TARGET", "DESIRED"]
    assert row.split()[:2] == ["b10/shop/deployment/web", "3"]


def test_the_environment_names_the_controller(dev):
    answer = run_regent("status", "--json",
                        env={"REGENT_SOCKET": dev.any().socket})
    assert answer.code == OK and answer.json()["role"] == "leader"


def test_a_new_target_is_not_switched_off_unless_it_is_said(dev):
    key = "b12/shop/deployment/"
    for name, spec, size in (("a", "min: 0\nmax: 5\n", 1),
                             ("b", "min: 0\nmax: 5\nreplicas: 0\n", 0),
                             ("c", "min: 2\nmax: 5\n", 2)):
        answer = dev.ask_json("target", "put", key + name, "-", stdin=spec)
        assert answer["desired"] == size, answer
        assert dev.ask_json("target", "show", key + name)["desired"] == size


def test_what_was_put_is_explained_before_any_decision(dev):
    key = "b11/shop/circuit/payments"
    dev.ask_json("circuit", "put", key, "-", stdin="service: payments\n")
    answer = dev.regent("explain", "circuit", key, "--json")
    assert answer.code == OK and answer.json()["object"]["key"] == key
    assert answer.json()["now"]["state"] == "closed"
    assert dev.regent("explain", "circuit", key).out.startswith(
        "now: closed: not enough evidence to open: ")
    answer = dev.regent("explain", "circuit", "b11/shop/circuit/none")
    assert answer.code == NOTFOUND, answer


def test_json_answers_are_one_document(dev):
    for words in (["status"], ["cluster", "status"], ["bundle", "list"],
                  ["target", "list"], ["circuit", "list"], ["agent", "list"]):
        json.loads(dev.regent(*words, "--json").out)


def test_an_argument_that_is_not_utf_8_is_named_as_the_fault(dev):
    answer = dev.regent("target", "list", "--region", b"caf\xe9")
    assert answer.code == USAGE and "not UTF-8" in answer.err, answer


def test_a_watch_ends_when_nobody_reads_it(dev):
    """Also where SIGPIPE is ignored, as Python does."""
    dev.ask_json("circuit", "put", "b13/shop/circuit/pay", "-",
                 stdin="service: pay\n")
    reader, writer = os.pipe()
    os.close(reader)
    done = subprocess.run(
        [program("regent"), "watch", "--since", "0", "--socket",
         dev.any().socket], stdout=writer, stderr=subprocess.PIPE,
        restore_signals=False, timeout=60, check=False)
    os.close(writer)
    assert done.returncode == FAILED, done


# -- objects of files ---------------------------------------------------------


def test_files_say_which_objects_there_are(dev, tmp_path):
    def apply(*words, code=OK):
        answer = dev.regent("apply", "-f", str(tmp_path), "--name", "shop",
                            *words)
        assert answer.code == code, answer
        return answer.out + answer.err

    def specs():
        return {row["key"]: row["spec"] for kind in ("target", "circuit")
                for row in dev.ask_json(kind, "list", "--region", "g1")}

    write(str(tmp_path), "web/web.yaml",
          "targets:\n  g1/shop/deployment/web: {min: 2, max: 10}\n")
    write(str(tmp_path), "pay.json", json.dumps(
        {"circuits": {"g1/shop/circuit/pay": {"service": "pay"}}}))
    write(str(tmp_path), "README.md", "of no interest")
    shown = apply("--dry-run", code=FAILED)
    assert "create target g1/shop/deployment/web\n" in shown
    assert "  max: 10\n" in shown and "2 to change (dry run), 0 unchanged" in shown
    assert specs() == {}
    assert "2 changed, 0 unchanged\n" in apply()
    assert specs()["g1/shop/deployment/web"] == {
        "min": 2, "max": 10, "labels": {"applied-by": "shop"}}
    assert apply("--dry-run") == apply().replace(" changed", " to change (dry run)")

    # One by hand is of nobody, and is left where it is.
    dev.ask_json("target", "put", "g1/shop/deployment/other", "-",
                 stdin="{min: 1, max: 2}")
    os.remove(tmp_path / "pay.json")
    write(str(tmp_path), "web/web.yaml",
          "targets:\n  g1/shop/deployment/web: {min: 2, max: 12}\n")
    changes = json.loads(apply("--prune", "--json"))
    assert [(c["change"], c["key"], c["fields"]) for c in changes] == [
        ("change", "g1/shop/deployment/web",
         [{"field": "max", "was": 10, "is": 12}]),
        ("delete", "g1/shop/circuit/pay", [])]
    assert sorted(specs()) == ["g1/shop/deployment/other",
                               "g1/shop/deployment/web"]

    write(str(tmp_path), "pay.yaml",
          "circuits:\n  g1/shop/circuit/pay: {service: pay}\n"
          "  g1/shop/circuit/bad: {servise: pay}\n")
    shown = apply(code=REFUSED)
    assert f"{tmp_path}/pay.yaml:3:1: g1/shop/circuit/bad: unknown" in shown
    assert "nothing was changed" in shown and len(specs()) == 2
    shown = dev.regent("apply", "-f", "-", stdin="targets: {g1/a/b/c: {max: 1}}")
    assert shown.code == REFUSED and "standard input:1:1: g1/a/b/c" in shown.err
    shown = dev.regent("apply", "-f", str(tmp_path / "no"))
    assert shown.code == REFUSED and "/no: No such file" in shown.err, shown
    assert dev.regent("apply", "-f", str(tmp_path), "--prune").code == USAGE


def pass_on(listener, path, meanwhile):
    """Hands each connection on to the socket; the third one waits until
    `meanwhile` was done: apply reads targets and circuits by two, and makes its
    changes by another."""
    for number in (1, 2, 3):
        client, _ = listener.accept()
        if number == 3:
            meanwhile()
        with client, socket.socket(socket.AF_UNIX) as server:
            server.connect(path)
            other = {client: server, server: client}
            while all(data := [(end, end.recv(1 << 16)) for end in
                               select.select(other, [], [])[0]]) and \
                    all(text for _, text in data):
                for end, text in data:
                    other[end].sendall(text)


@pytest.mark.parametrize("words, stdin, code, there", [
    (["pause"], None, OK, 3), (["put", "-"], "{min: 1, max: 9}", REFUSED, 9)],
    ids=["decided", "said"])
def test_what_somebody_says_meanwhile_is_not_overwritten(
        dev, tmp_path, words, stdin, code, there):
    """A pause changes the row as well, but nothing that the files say."""
    key = "g2/shop/deployment/" + words[0]
    dev.ask_json("target", "put", key, "-", stdin="{min: 1, max: 2}")
    file = write(str(tmp_path), "a.yaml", f"targets: {{{key}: {{min: 1, max: 3}}}}")
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(tmp_path / "sock"))
        listener.listen()
        listener.settimeout(30 * SLOW)
        between = threading.Thread(target=pass_on, args=(
            listener, dev.any().socket, lambda: dev.ask_json(
                "target", words[0], key, *words[1:], stdin=stdin)))
        between.start()
        answer = run_regent("apply", "-f", file, "--socket",
                            str(tmp_path / "sock"))
        between.join()
    assert answer.code == code, answer
    assert ("modified concurrently" in answer.err) == (code == REFUSED)
    assert dev.ask_json("target", "show", key)["spec"]["max"] == there
