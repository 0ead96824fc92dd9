"""Write failures: the command exits with an error and never truncates a file."""
import os
import resource
import signal
import subprocess

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
LIMIT = 32  # maximum file size in bytes


def limit_files():
    """Makes writes beyond LIMIT fail, as on a full disk."""
    signal.signal(signal.SIGXFSZ, signal.SIG_IGN)
    resource.setrlimit(resource.RLIMIT_FSIZE, (LIMIT, LIMIT))


def run(*words, **options):
    return subprocess.run(
        [REGENT, *words], stderr=subprocess.PIPE, text=True, timeout=60, check=False, **options
    )


def test_failed_rewrite_keeps_the_old_contents(tmp_path):
    path = tmp_path / "long.rego"
    text = "package a\nb:=1\nc:=2\nd:=3\ne:=4\n"
    path.write_text(text, encoding="utf-8")
    assert len(text) <= LIMIT
    done = run("fmt", "-w", str(path), preexec_fn=limit_files)
    assert done.returncode != 0 and "too large" in done.stderr, done
    assert path.read_text(encoding="utf-8") == text


def test_fmt_preserves_hard_links_and_mode(tmp_path):
    path, link = tmp_path / "a.rego", tmp_path / "link"
    path.write_text("package a\n\n\n\n\n\nb   :=   1\n", encoding="utf-8")
    path.chmod(0o640)
    os.link(path, link)
    assert run("fmt", "-w", str(path)).returncode == 0
    assert link.read_text(encoding="utf-8") == "package a\n\nb := 1\n"
    assert path.stat().st_mode & 0o777 == 0o640


def test_closed_stdout_exits_with_status_1():
    reader, writer = os.pipe()
    os.close(reader)
    done = run("version", stdout=writer, restore_signals=False)
    os.close(writer)
    assert done.returncode == 1 and "standard output" in done.stderr, done
