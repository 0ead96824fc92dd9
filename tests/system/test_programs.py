"""The programs themselves: statuses, help, configuration, logs, and their
end."""
import json
import os
import re
import signal
import socket
import subprocess
import tempfile
import time

import pytest
from fleet import (BUILD, NOTFOUND, NOLEADER, OK, REFUSED, SLOW, SOURCE,
                   UNKNOWN, UNREACHABLE, USAGE, free_port, http_get,
                   make_bundle, program, run_regent, until, write)


def run(*words, seconds=20):
    """A program that must end by itself: (status, output, errors)."""
    done = subprocess.run(words, capture_output=True, text=True,
                          stdin=subprocess.DEVNULL, timeout=seconds * SLOW)
    return done.returncode, done.stdout, done.stderr


def commands():
    """The command table, read from its source: what must be explained."""
    with open(os.path.join(SOURCE, "src", "cli", "command.def"),
              encoding="utf-8") as file:
        names = re.findall(r"^X\((\w+)\)", file.read(), re.M)
    assert "bundle_push" in names
    # opa's name for one has a hyphen.
    return [name.replace("_", " ").replace("find definition", "find-definition")
            for name in names]


# -- statuses of regent -------------------------------------------------------


@pytest.mark.parametrize("words", [
    ["no-such-command"], ["status", "--no-such-option"],
    ["status", "more"], ["target", "show"], ["target"],
    ["bundle", "push", "somewhere"], ["bundle", "activate", "-r", "eu"],
    ["status", "--timeout", "soon"], ["decisions", "--limit", "many"],
])
def test_a_wrong_command_line_ends_with_usage(words):
    answer = run_regent(*words)
    assert answer.code == USAGE, answer
    assert answer.err.startswith("regent") and answer.out == ""


def test_no_controller_at_the_socket_is_unreachable(tmp_path):
    path = str(tmp_path / "none.sock")
    answer = run_regent("status", "--socket", path)
    assert answer.code == UNREACHABLE and path in answer.err, answer


def test_something_else_at_the_socket_is_unreachable(tmp_path):
    path = str(tmp_path / "other.sock")
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(path)
        other.listen()
        import threading

        def chat():
            peer, _ = other.accept()
            peer.sendall(b"220 mail.example ESMTP\r\n" * 10)
            time.sleep(0.2)
            peer.close()
        thread = threading.Thread(target=chat)
        thread.start()
        answer = run_regent("status", "--socket", path, "--timeout", "5s")
        thread.join()
    assert answer.code == UNREACHABLE, answer


def test_a_socket_that_never_answers_ends_in_time(tmp_path):
    path = str(tmp_path / "mute.sock")
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(path)
        other.listen()
        begun = time.monotonic()
        answer = run_regent("status", "--socket", path, "--timeout", "1s")
    assert answer.code in (UNKNOWN, UNREACHABLE), answer
    assert time.monotonic() - begun < 4 * SLOW


def test_refused_and_not_found_have_statuses_of_their_own(dev):
    assert dev.regent("target", "show", "p/shop/deployment/x").code == NOTFOUND
    assert dev.regent("target", "put", "p/shop/deployment/x", "-",
                      stdin="min: -1\nmax: 2\n").code == REFUSED
    answer = dev.regent("target", "put", "p/shop/deployment/x", "-", stdin="")
    assert answer.code == REFUSED and "standard input: " in answer.err


def test_without_a_leader_writes_end_with_no_leader(make_fleet):
    fleet = make_fleet(3, "--election-timeout", "500")
    lonely = fleet.followers()[0]
    for c in fleet.controllers.values():
        if c is not lonely:
            c.kill()
    until(lambda: lonely.status().get("leader") == 0, 20,
          "the last one knows no leader")
    answer = lonely.regent("target", "put", "p/shop/deployment/x", "-",
                           stdin="min: 1\nmax: 2\n", timeout="1s")
    assert answer.code == NOLEADER, answer
    assert lonely.regent("target", "list").code == NOLEADER
    assert lonely.regent("target", "list", "--stale").code == OK
    assert lonely.stop() <= 5 * SLOW


# -- help ---------------------------------------------------------------------


def test_help_lists_every_command():
    for words in (["help"], ["--help"]):
        answer = run_regent(*words)
        assert answer.code == OK
        for name in commands():
            assert re.search(rf"^  {name} +\S", answer.out, re.M), name


def test_every_command_has_a_help_of_its_own():
    for name in commands():
        for words in ([*name.split(), "--help"], ["help", *name.split()]):
            answer = run_regent(*words)
            assert answer.code == OK and f"regent {name}" in answer.out, words


def test_the_manual_page_lists_every_command_and_status():
    page = run_regent("help", "--man").out
    assert page.startswith(".TH")
    for name in commands():
        assert name in page.replace("\\-", "-"), name
    for code in (OK, USAGE, REFUSED, NOTFOUND, UNREACHABLE, NOLEADER):
        assert re.search(rf"\b{code}\b", page), code


def test_completion_knows_every_command():
    for shell in ("bash", "zsh", "fish"):
        answer = run_regent("completion", shell)
        assert answer.code == OK
        for name in commands():
            assert name.split()[0] in answer.out, (shell, name)


@pytest.mark.parametrize("name", ["regentd", "regent-agent"])
def test_every_key_of_a_daemon_is_in_its_help_manual_and_example(name):
    _, text, _ = run(program(name), "--help")
    keys = re.findall(r"^  --([a-z-]+)", text, re.M)
    assert "http-address" in keys
    _, page, _ = run(program(name), "--man")
    _, example, _ = run(program(name), "--example")
    for key in set(keys) - {"config", "example", "version", "man", "help"}:
        assert key in page.replace("\\-", "-"), key
        assert re.search(rf"^#? ?{key}:", example, re.M), key


# -- configuration ------------------------------------------------------------


def regentd(*words, seconds=20):
    return run(program("regentd"), *words, seconds=seconds)


def addresses(folder, **others):
    """Flags for a --dev of our own; `others` replace them."""
    flags = {
        "admin-socket": os.path.join(folder, "a.sock"),
        "peer-address": f"127.0.0.1:{free_port()}",
        "feed-address": f"tcp://127.0.0.1:{free_port()}",
        "ask-address": f"tcp://127.0.0.1:{free_port()}",
        "report-address": f"tcp://127.0.0.1:{free_port()}",
        "http-address": f"127.0.0.1:{free_port()}",
    }
    flags.update({k.replace("_", "-"): v for k, v in others.items()})
    return [w for k, v in flags.items() for w in ("--" + k, v)]


@pytest.mark.parametrize("key, address", [
    ("feed_address", "tcp://0.0.0.0:{}"), ("ask_address", "tcp://0.0.0.0:{}"),
    ("report_address", "tcp://0.0.0.0:{}"), ("http_address", "0.0.0.0:{}"),
    ("peer_address", "0.0.0.0:{}"), ("http_address", "[::]:{}"),
    ("feed_address", "tcp://[::]:{}"), ("feed_address", "tcp://*:{}"),
])
def test_an_address_that_others_reach_is_refused(tmp_path, key, address):
    address = address.format(free_port())
    status, _, errors = regentd(
        "--dev", *addresses(str(tmp_path), **{key: address}))
    assert status not in (0, -signal.SIGKILL), errors
    assert ("--pki-dir" if key == "peer_address" else "insecure") in errors, errors


def test_a_dev_that_cannot_start_names_the_address_and_leaves_nothing(
        tmp_path, monkeypatch):
    monkeypatch.setenv("TMPDIR", str(tmp_path))
    with socket.socket() as taken:
        taken.bind(("127.0.0.1", 0))
        taken.listen()
        address = f"127.0.0.1:{taken.getsockname()[1]}"
        status, _, errors = regentd(
            "--dev", *addresses(str(tmp_path), http_address=address))
    assert status == 1 and f"{address}: Address already in use" in errors
    assert not list(tmp_path.glob("regentd-dev-*"))


def test_closed_descriptors_are_no_places_for_files(tmp_path):
    """As where a program is started with `>&- 2>&-`."""
    places = addresses(str(tmp_path))
    sock = next(w for w in places if w.endswith("sock"))
    daemon = subprocess.Popen(
        ["/bin/sh", "-c", 'exec "$0" "$@" <&- >&- 2>&-',
         program("regentd"), "--dev", *places])
    try:
        until(lambda: daemon.poll() is not None or run_regent(
            "status", "--socket", sock).code == OK, 30, "it serves")
        assert daemon.poll() is None
    finally:
        daemon.terminate()
        assert daemon.wait(30 * SLOW) == 0


def test_an_address_that_others_reach_is_taken_with_insecure(tmp_path):
    port = free_port()
    process = subprocess.Popen(
        [program("regentd"), "--dev", "--insecure",
         *addresses(str(tmp_path), http_address=f"0.0.0.0:{port}")],
        stdin=subprocess.DEVNULL, stderr=subprocess.DEVNULL)
    try:
        until(lambda: http_get(port, "/health")[0] == 200, 20, "it is healthy")
        process.terminate()
        assert process.wait(5 * SLOW) == 0
    finally:
        process.kill()
        process.wait()


@pytest.mark.parametrize("words, cause", [
    (["--electon-timeout", "5"], "election-timeout"),
    (["--db-max-size", "much"], "db-max-size"),
    (["--db-max-size", "1"], "db-max-size"),
    (["--log-format", "xml"], "log-format"),
    (["--pull-tokens", "https://a.example /secret"], "pull-tokens"),
    (["--id"], "--id"),
    (["--id", "0"], "id"),
    (["start"], "start"),
    (["--scaling-interval", "1500", "--id", "1"], "whole seconds"),
    (["--id", "1", "--peers", "2=127.0.0.1:1"], "is not listed"),
    (["--id", "1", "--peers", "1=127.0.0.1:1", "--peers", "1=127.0.0.1:2"],
     "twice"),
    (["--id", "1", "--peers", "here"], "ID=HOST:PORT"),
    (["--config", "/nowhere.yaml"], "/nowhere.yaml"),
])
def test_a_wrong_configuration_is_refused_with_its_key(words, cause):
    status, out, errors = regentd(*words)
    assert status == 2 and out == "", (status, errors)
    assert cause in errors


def test_a_file_configures_what_flags_do_and_flags_win(tmp_path):
    folder, port, other = str(tmp_path), free_port(), free_port()
    flags = addresses(folder)
    text = "".join(f"{flags[i][2:]}: {flags[i + 1]}\n"
                   for i in range(0, len(flags), 2)
                   if flags[i] != "--http-address")
    file = write(folder, "c.yaml", "# ours\ndev: true\nlog-format: json\n"
                 + text + f"http-address: 127.0.0.1:{port}\n")
    process = subprocess.Popen(
        [program("regentd"), "--config", file, "--http-address",
         f"127.0.0.1:{other}"], stderr=subprocess.PIPE,
        stdin=subprocess.DEVNULL)
    try:
        until(lambda: http_get(other, "/health")[0] == 200, 20, "it runs")
        assert http_get(port, "/health")[0] == 0
    finally:
        process.terminate()
        _, errors = process.communicate(timeout=10 * SLOW)
    for line in errors.decode().splitlines():
        assert json.loads(line)["program"] == "regentd"


def test_the_example_is_a_configuration_once_it_is_uncommented(tmp_path):
    _, example, _ = run(program("regentd"), "--example")
    file = write(str(tmp_path), "regentd.yaml",
                 re.sub(r"^#(?! )", "", example, flags=re.M))
    folder = str(tmp_path / "state")
    status, out, errors = regentd("init", "--config", file, "--data-dir",
                                  folder)
    assert status == 0 and folder in out, errors


@pytest.mark.parametrize("name, words", [("regentd", ["init"]),
                                         ("regent-agent", [])])
def test_what_packages_configure_lacks_certificates_alone(tmp_path, name,
                                                          words):
    with open(os.path.join(SOURCE, "deploy", "debian", name + ".yaml"),
              encoding="utf-8") as file:
        text = re.sub(r"^#(?! )", "", file.read(), flags=re.M)
    text = text.replace("/etc/regent", str(tmp_path))
    status, _, errors = run(
        program(name), *words, "--config", write(str(tmp_path), "c", text),
        "--data-dir", str(tmp_path / "state"))
    assert status == 1 and str(tmp_path / "pki") in errors, errors


def test_an_unknown_key_of_a_file_is_refused_with_the_nearest(tmp_path):
    file = write(str(tmp_path), "c.yaml", "id: 1\nadmin-sokcet: /x\n")
    status, _, errors = regentd("--config", file)
    assert status == 2 and "admin-socket" in errors and file in errors


def test_a_folder_that_was_never_initialised_does_not_start(tmp_path):
    status, _, errors = regentd(
        "--id", "1", "--peers", f"1=127.0.0.1:{free_port()}", "--db-max-size",
        "16", "--data-dir", str(tmp_path / "d"), *addresses(str(tmp_path)))
    assert status == 3 and "init" in errors, errors  # not to be restarted


def test_an_agent_says_what_it_needs():
    status, _, errors = run(program("regent-agent"), "--id", "node-1",
                            "--region", "eu")
    assert status == 2 and "controllers: missing" in errors, errors


def test_a_folder_is_initialised_once(tmp_path):
    words = ["init", "--id", "1", "--peers", f"1=127.0.0.1:{free_port()}",
             "--data-dir", str(tmp_path / "d")]
    status, out, _ = regentd(*words)
    assert status == 0 and "member 1" in out
    status, _, errors = regentd(*words)
    assert status != 0 and str(tmp_path / "d") in errors, errors


@pytest.mark.skipif(os.geteuid() != 0, reason="requires root")
def test_root_initialises_a_folder_for_its_owner():
    with tempfile.TemporaryDirectory() as folder:
        os.chown(folder, 12345, 12345)
        status, _, errors = regentd("init", "--id", "1", "--peers",
                                    f"1=127.0.0.1:{free_port()}",
                                    "--data-dir", folder)
        assert status == 0, errors
        for name in os.listdir(folder):
            assert os.stat(os.path.join(folder, name)).st_uid == 12345, name


def test_a_folder_serves_one_process_only(make_fleet, tmp_path):
    owner = make_fleet(1).any()
    status, _, errors = regentd(
        "--id", "1", "--data-dir", owner.folder, "--db-max-size", "64",
        "--peers", f"1=127.0.0.1:{owner.peer}", *addresses(str(tmp_path)))
    assert status not in (0, -signal.SIGSEGV, -signal.SIGABRT), errors
    assert owner.folder in errors, errors
    assert owner.status()["role"] == "leader"


# -- logs, metrics, health ----------------------------------------------------


def test_json_logs_are_one_object_a_line_whatever_is_logged(make_fleet,
                                                            tmp_path):
    fleet = make_fleet(0, "--log-format", "json", "--verbose")
    dev = fleet.any()
    dev.regent("bundle", "push", make_bundle(str(tmp_path)), "--region", "q")
    for raw in (b"\0\0\0\5\1\0\0\0\xff", b"GET / HTTP/1.0\r\n\r\n",
                b"\0\0\0\x09\1\0\0\0\4\x81\xa1t\xff"):
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(dev.socket)
            client.sendall(raw)
            client.settimeout(10)
            assert client.recv(100) == b""
    dev.regent("target", "put", "q/\"\\\n/é/\x01", "-", stdin="min: 1\n")
    dev.stop()
    with open(dev.log, "rb") as file:
        lines = file.read().decode().splitlines()  # strict UTF-8
    assert len(lines) > 5
    for line in lines:
        row = json.loads(line)
        assert {"time", "level", "program", "msg"} <= set(row), line
        assert re.fullmatch(r"\d{4}-\d\d-\d\dT[0-9:.]+Z", row["time"])


SAMPLE = re.compile(
    r"([a-zA-Z_:][a-zA-Z0-9_:]*)"
    r"(?:\{((?:[a-zA-Z_][a-zA-Z0-9_]*=\"(?:[^\"\\\n]|\\[\\\"n])*\",?)*)\})?"
    r" (-?[0-9.]+(?:e[+-]?[0-9]+)?|NaN|[+-]Inf)(?: [0-9.]+)?")


def check_open_metrics(text):
    """The rules of OpenMetrics 1.0 that a text format can break."""
    lines = text.split("\n")
    assert lines[-2:] == ["# EOF", ""], lines[-3:]
    families, family, seen = {}, None, set()
    for line in lines[:-2]:
        if line.startswith("# TYPE "):
            family, kind = line[7:].split(" ")
            assert family not in families, f"{family} is there twice"
            families[family] = kind
            continue
        if line.startswith("# "):
            word, name, _ = line[2:].split(" ", 2)
            assert word in ("HELP", "UNIT") and name == family, line
            continue
        found = SAMPLE.fullmatch(line)
        assert found, line
        name, kind = found.group(1), families[family]
        suffixes = {"counter": ("_total", "_created"), "info": ("_info",),
                    "histogram": ("_bucket", "_count", "_sum", "_created"),
                    }.get(kind, ("",))
        assert name in [family + s for s in suffixes], line
        if kind == "stateset":
            assert f'{family}="' in found.group(2), line
        assert (name, found.group(2)) not in seen, f"twice: {line}"
        seen.add((name, found.group(2)))
    return families


def test_metrics_are_openmetrics(dev):
    dev.ask_json("circuit", "put", "m/shop/circuit/pay", "-",
                 stdin="service: pay\n")
    dev.ask_json("target", "put", "m/shop/deployment/web", "-",
                 stdin="min: 1\nmax: 2\n")
    port = dev.any().http
    until(lambda: 'circuit="m/shop/circuit/pay"' in
          http_get(port, "/metrics")[1], 20, "the circuit is measured")
    families = check_open_metrics(http_get(port, "/metrics")[1])
    assert families["regent_raft_term"] == "gauge"
    assert families["regent_ticks"] == "counter"
    assert families["regent_circuit_state"] == "stateset"


def test_health_tells_a_leader_and_other_paths_do_not_exist(dev):
    port = dev.any().http
    status, text = http_get(port, "/health")
    assert status == 200 and json.loads(text)["healthy"] is True
    assert http_get(port, "/nowhere")[0] == 404
    assert http_get(port, "/health", "POST", "x")[0] in (404, 405)


# -- the end ------------------------------------------------------------------


def test_sigterm_ends_an_idle_controller_quickly(make_fleet):
    fleet = make_fleet(0)
    dev = fleet.any()
    [folder] = fleet.made_by_dev()
    assert os.path.isdir(folder)
    assert dev.stop() <= 5 * SLOW
    assert not os.path.exists(folder), "--dev left its state behind"
    assert not os.path.exists(dev.socket)


def test_sigterm_ends_a_controller_with_a_client_that_follows(make_fleet):
    fleet = make_fleet(0, "--scaling-interval", "1000")
    dev = fleet.any()
    dev.ask_json("target", "put", "e/shop/deployment/web", "-",
                 stdin="min: 1\nmax: 2\n")
    until(lambda: dev.regent("decisions").out, 30, "something is decided")
    client = subprocess.Popen(
        [program("regent"), "decisions", "--follow", "--socket", dev.socket],
        stdout=subprocess.PIPE, stderr=subprocess.PIPE)
    try:
        assert b"e/shop/deployment/web" in client.stdout.readline()
        assert client.poll() is None
        assert dev.stop() <= 5 * SLOW
        assert client.wait(10 * SLOW) == UNREACHABLE
    finally:
        client.kill()
        client.communicate()


def test_the_build_folder_has_the_programs():
    for name in ("regent", "regentd", "regent-agent"):
        status, text, _ = run(os.path.join(BUILD, name), "--version")
        assert status == 0 and re.search(r"\d+\.\d+\.\d+", text), name
