"""Concurrent updates of the context file."""
import os
import subprocess

REGENT = os.path.abspath(os.path.join(os.environ.get("builddir", "."), "regent"))
COUNT = 20


def test_concurrent_context_set_loses_no_update(tmp_path):
    env = {**os.environ, "REGENT_CONTEXTS": str(tmp_path / "new/contexts")}
    processes = [
        subprocess.Popen([REGENT, "auth", "context", "set", f"c{i}", "--socket", "/s"], env=env)
        for i in range(COUNT)
    ]
    assert [one.wait(60) for one in processes] == [0] * COUNT
    done = subprocess.run(
        [REGENT, "auth", "context", "list"],
        env=env,
        text=True,
        capture_output=True,
        timeout=60,
        check=True,
    )
    assert len(done.stdout.splitlines()) == 1 + COUNT
