"""Tests exploit mitigations, the SBOM, and that secrets and control characters stay out of
process listings, logs and output."""
import base64
import json
import os
import re
import subprocess

import pytest
from harness.fleet import (
    OK,
    SOURCE,
    HttpServer,
    http_get,
    is_sanitized,
    make_bundle,
    program,
    run_regent,
    wait_until,
)

CONTROLS = "\x1b\r\x7f\x9b\u061c\u200f\u202e\u2066"


@pytest.mark.parametrize("name", ["regent", "regentd", "regent-agent"])
def test_programs_have_exploit_mitigations(name):
    elf = subprocess.check_output(["readelf", "-Wdl", "--dyn-syms", program(name)], text=True)
    assert "__stack_chk_fail" in elf and "GNU_RELRO" in elf and re.search(r"FLAGS.*NOW", elf)
    with open(os.path.join(os.environ["builddir"], "Makefile"), encoding="utf-8") as file:
        optimized = re.search(r"^CFLAGS =.*-O[1-3s]", file.read(), re.M)
    assert "printf_chk" in elf or is_sanitized() or not optimized


def test_sbom_lists_direct_and_indirect_libraries():
    sbom = json.loads(
        subprocess.check_output(
            [f"{SOURCE}/deploy/debian/sbom", "regentd", "1.0", program("regentd")]
        )
    )
    sources = {row["purl"].split("upstream=")[1] for row in sbom["components"]}
    assert {"raft", "lmdb", "nng", "openssl", "glibc", "nettle"} <= sources
    # This holds even where the programs would load the runtime of a newer compiler.
    assert {"libgcc-s1", "libstdc++6"} <= {row["name"] for row in sbom["components"]}


@pytest.mark.parametrize("library", ["libstdc++.so.6", "libgcc_s.so.1", "libunpackaged.so.1"])
def test_program_that_plain_debian_cannot_run_gets_no_sbom(tmp_path, library):
    (tmp_path / "library.c").write_text("int newer() { return 0; }")
    (tmp_path / "library.map").write_text("NEWER_1 { newer; };")
    (tmp_path / "main.c").write_text("int newer(); int main() { return newer(); }")
    linker = f"-Wl,-soname={library},--version-script=library.map"
    for arguments in ["-shared", linker, "library.c", "-o", library], ["main.c", library]:
        subprocess.run(["cc", *arguments], cwd=tmp_path, check=True)
    env = {**os.environ, "LD_LIBRARY_PATH": str(tmp_path)}
    subprocess.run([tmp_path / "a.out"], env=env, check=True)
    done = subprocess.run(
        [f"{SOURCE}/deploy/debian/sbom", "a", "1.0", tmp_path / "a.out"],
        env=env,
        capture_output=True,
        text=True,
    )
    assert done.returncode != 0 and not done.stdout and library in done.stderr


def test_password_in_a_url_is_used_but_never_shown(dev):
    server = HttpServer("text/plain")
    url = f"http://ann:hunter2@127.0.0.1:{server.port}/metrics?api_key=hunter2"
    agent = dev.agent(
        "scraper",
        "eu",
        "--sources",
        json.dumps(
            {
                "scrape": [
                    {
                        "url": url,
                        "interval": "1s",
                        "rules": [{"match": "a", "target": "web", "signal": "requests"}],
                    }
                ]
            }
        ),
    )
    try:
        wait_until(lambda: server.n_requests, 30, "a scrape")
    finally:
        server.close()
    assert base64.b64encode(b"ann:hunter2").decode() in server.headers["Authorization"]
    wait_until(lambda: "/metrics?api_key=" in agent.log_text(), 30, "a failed scrape")
    for text in (agent.command_line(), agent.log_text(), http_get(agent.http, "/metrics")[1]):
        assert "api_key=***" in text and "hunter2" not in text


@pytest.mark.parametrize("url", ["https://ann:pw@127.0.0.1/a", "https://127.0.0.1/a?b=1&sig=x"])
@pytest.mark.parametrize("command", ["bundle source set", "data source set limits"])
def test_source_url_with_credentials_is_refused(dev, command, url):
    result = dev.regent(*command.split(), url, "--region", "eu")
    assert result.code != OK and "pull-servers" in result.err, result


def test_control_characters_are_escaped_in_text_json_and_errors(dev, tmp_path):
    text = f"mark{CONTROLS}"
    dev.regent_json("bundle", "push", make_bundle(str(tmp_path / "a")), "--region", "eu")
    dev.regent_json(
        "bundle",
        "push",
        make_bundle(str(tmp_path / "b"), {"more.rego": f"package more\n\nx := `{text}`\n"}),
        "--region",
        "eu",
        "--note",
        text,
    )
    for args in (
        ["cluster", "audit", "list"],
        ["cluster", "audit", "list", "--json"],
        ["target", "show", text],
        ["bundle", "diff", "1", "2", "--region", "eu"],
        [text],
    ):
        result = dev.regent(*args)
        assert "mark" in result.out + result.err, result
        assert not set(result.out + result.err) & set(CONTROLS), result
    assert json.dumps(text) in json.dumps(dev.regent_json("cluster", "audit", "list"))
    assert not set(dev.any().log_text()) & set(CONTROLS)


def test_source_code_in_a_pipe_is_not_escaped():
    source = "package a\n\nx := `\u202e`\n"
    assert run_regent("fmt", stdin=source).out == source
