"""Follows "Get started" of the Docker guide on a real engine, for test_docker_guide.py.

The example uses the ports 80 and 8080, so it runs in the engine's network namespace.
"""
import os
import sys
import tempfile

from harness import SOURCE, namespaces
from harness.docker_engine import DockerEngine
from harness.guide_reader import GuideReader

sys.path.append(f"{SOURCE}/tests/bench/containers")
from bench_drain import CPU_WEIGHT, import_images  # noqa: E402


def main():
    namespaces.enter(CPU_WEIGHT)
    os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
    engine = DockerEngine(tempfile.mkdtemp()).start()
    import_images(engine)
    with GuideReader("docker") as reader:
        _, init, start, apply = reader.blocks("sh")
        compose, targets, sources = reader.blocks("yaml")
        reader.install_plugin("docker", [engine.plugin_program()])
        reader.save("compose.yaml", compose)
        reader.run(init)
        reader.save("shop/targets.yaml", targets)
        reader.save("shop/regent-agent.yaml", sources, "a")
        reader.wait_for("curl -si http://127.0.0.1/", "200 OK")
        reader.run(start)
        reader.wait_for("regent explain target web", *reader.blocks("text"))
        reader.enforce(apply)
        reader.wait_for("echo $(docker compose ps -q web | wc -l) containers", "3 containers")
        reader.run("docker compose down --timeout 0")


if __name__ == "__main__":
    main()
