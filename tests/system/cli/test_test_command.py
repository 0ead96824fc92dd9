"""regent test features that recordings of OPA cannot cover: parallelism, timeouts, benchmarks
and --watch.
"""
import os
import re
import signal
import socket
import subprocess

import pytest
from harness.cli_output import normal

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
TESTS = 120


@pytest.fixture
def folder(tmp_path):
    rules = [
        f"test_{i} if {{ print({i}); count([1 | numbers.range(0, {i})[_]])"
        f" == {i + 1}; {'false' if i % 17 == 0 else 'true'} }}"
        for i in range(TESTS)
    ]
    (tmp_path / "many.rego").write_text(
        "package many\n" + "\n".join(rules) + "\n"
        "c := 1\nc := 2 if input.x\n"
        'test_conflict if c == 1 with input as {"x": 1}\n'
        "todo_test_later if false\n"
    )
    (tmp_path / "slow.rego").write_text(
        "package slow\n"
        "test_slow if {\n"
        "\tn := numbers.range(1, 100000)\n"
        "\tcount([1 | n[_] < n[_]; n[_] == -1]) == 1\n}\n"
        "test_quick if true\n"
    )
    (tmp_path / "bench.rego").write_text(
        "package bench\n"
        "test_fast if 1 + 1 == 2\n"
        "test_false if 1 == 2\n"
        "todo_test_later if true\n"
    )
    return tmp_path


def run(folder, *args):
    return subprocess.run(
        [REGENT, "test", *args], cwd=folder, text=True, capture_output=True, timeout=120
    )


def test_symlinks_are_followed_and_files_loaded_once(folder):
    (folder / "all").mkdir()
    (folder / "all" / "link.rego").symlink_to("../bench.rego")
    assert "PASS: 1/3" in run(folder, "all", "all/link.rego").stdout
    (folder / "all" / "gone.rego").symlink_to("nowhere")
    assert "stat all/gone.rego: no such file" in run(folder, "all").stderr


@pytest.mark.parametrize("options", [[], ["-v"], ["-f", "json"], ["--var-values"]])
def test_output_does_not_depend_on_parallelism(folder, options):
    one = run(folder, "many.rego", "-p", "1", *options)
    assert one.returncode == 2
    for n in ("0", "2", "16"):
        several = run(folder, "many.rego", "-p", n, *options)
        assert normal(several.stdout) == normal(one.stdout)
        assert several.returncode == 2


@pytest.mark.parametrize("n", ["1", "3"])
def test_timeout_cancels_only_the_slow_test(folder, n):
    done = run(folder, "slow.rego", "-v", "-p", n, "--timeout", "300ms", "--explain", "notes")
    assert "data.slow.test_slow: ERROR" in done.stdout
    assert "eval_cancel_error" in done.stdout
    assert "data.slow.test_quick: PASS" in done.stdout


def test_bench_measures_only_passing_tests(folder):
    done = run(folder, "bench.rego", "--bench", "-f", "gobench", "--count", "1")
    lines = done.stdout.split("\n")
    figure = r"\t +[\d.]+ "
    assert re.fullmatch(
        r"BenchmarkDataBenchTestFast\t *\d+"
        + figure
        + "ns/op"
        + figure
        + "timer_rego_query_eval_ns/op"
        + figure
        + "B/op"
        + figure
        + "allocs/op",
        lines[0],
    )
    assert lines[1] == "bench.rego:3:"
    assert lines[2].startswith("data.bench.test_false: FAIL (")
    assert lines[3:5] == ["bench.rego:4:", "data.bench.todo_test_later: SKIPPED"]
    assert lines[6:] == ["PASS: 1/3", "FAIL: 1/3", "SKIPPED: 1/3", ""]
    assert done.returncode == 2


def test_tests_run_again_when_a_file_changes(folder):
    tests = folder / "watched"
    (tests / "deep").mkdir(parents=True)
    (tests / "a_test.rego").write_text("package a\ntest_a if true\n")

    def outcome():
        """Returns the output up to the next "Watching for changes" line."""
        lines = []
        while not lines or lines[-1] != "Watching for changes ...\n":
            lines.append(process.stdout.readline())
            assert lines[-1], lines
        return "".join(lines)

    with subprocess.Popen(
        [REGENT, "test", "--watch", "watched"], cwd=folder, text=True, stdout=subprocess.PIPE
    ) as process:
        assert "PASS: 1/1" in outcome()
        (tests / "deep" / "b_test.rego").write_text("package b\ntest_b if false\n")
        assert "FAIL: 1/2" in outcome()
        (tests / "deep" / "b_test.rego").write_text("package b\ntest_b if\n")
        assert outcome().startswith("*" * 80)
        os.replace(tests / "a_test.rego", tests / "deep" / "b_test.rego")
        assert "PASS: 1/1" in outcome()
        process.send_signal(signal.SIGINT)
        assert process.wait(timeout=60) == 0


@pytest.mark.parametrize("parallel", ["0", "1"])
def test_each_test_gets_its_own_timeout(folder, parallel):
    done = run(
        folder,
        "many.rego",
        "slow.rego",
        "bench.rego",
        "-p",
        parallel,
        "--timeout",
        "1s",
        "-r",
        "conflict|slow|quick|fast|test_1$",
    )
    assert done.stdout.count("eval_cancel_error") == 1, done.stdout
    assert "PASS: 3/5\nERROR: 2/5" in done.stdout, done.stdout
    (folder / "again.rego").write_text(
        (folder / "slow.rego").read_text().replace("package slow", "package again")
    )
    done = run(folder, "again.rego", "slow.rego", "-p", parallel, "--timeout", "500ms")
    assert "PASS: 2/4\nERROR: 2/4" in done.stdout, done.stdout


@pytest.mark.skipif(os.cpu_count() < 2, reason="needs at least two CPUs")
def test_blocked_test_does_not_block_others(folder):
    """The server responds only after both tests have connected."""
    with socket.create_server(("127.0.0.1", 0)) as server:
        request = f'{{"method": "get", "url": "http://127.0.0.1:{server.getsockname()[1]}"}}'
        (folder / "wait.rego").write_text(
            f"package wait\ntest_a if http.send({request})\ntest_b if http.send({request})\n"
        )
        process = subprocess.Popen(
            [REGENT, "test", "wait.rego"], cwd=folder, text=True, stdout=subprocess.PIPE
        )
        server.settimeout(30)
        for client in [server.accept()[0] for _ in "ab"]:
            with client:
                client.recv(4096)
                client.sendall(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n")
        assert "PASS: 2/2" in process.communicate(timeout=30)[0]
