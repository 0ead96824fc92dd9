"""Tests `contrib/release --set-repository` in a copy of the files that have a placeholder."""
import os
import pathlib
import re
import shutil
import subprocess

import pytest
from harness import SOURCE

PLACEHOLDER = r"regent\\?\.example"
SCRIPTS = "contrib/release", "contrib/lib/release/set-repository"


def git(folder, *args):
    done = subprocess.run(["git", "-C", folder, *args], capture_output=True, text=True)
    return done.stdout.splitlines()


@pytest.fixture
def checkout(tmp_path):
    if not os.path.exists(f"{SOURCE}/.git"):
        pytest.skip("this is not a Git checkout")
    paths = git(SOURCE, "grep", "-IlE", PLACEHOLDER)
    for path in *paths, *SCRIPTS, "contrib/clients/java/pom.xml", ".clang-format":
        (tmp_path / path).parent.mkdir(parents=True, exist_ok=True)
        shutil.copy(f"{SOURCE}/{path}", tmp_path / path)
    git(tmp_path, "init")
    git(tmp_path, "add", ".")
    return tmp_path


def set_repository(checkout):
    command = [checkout / "contrib/release", "--set-repository", "github.com/Acme/regent"]
    return subprocess.run(command, capture_output=True, text=True)


def test_every_placeholder_is_replaced_once(checkout):
    def read(path):
        return pathlib.Path(checkout, path).read_text(encoding="utf-8")

    is_set = "module regent.example/" not in pathlib.Path(
        SOURCE, "contrib/clients/go/go.mod"
    ).read_text(encoding="utf-8")
    if not is_set:
        result = set_repository(checkout)
        assert result.returncode == 0, result.stderr
        group = "regent.acme.github.io"
        assert "module github.com/Acme/regent/contrib/clients/go" in read(
            "contrib/clients/go/go.mod"
        )
        assert "<groupId>io.github.acme</groupId>" in read("contrib/clients/java/pom.xml")
        assert f'GROUP "{group}"' in read("src/kubernetes/resources/convert.h")
        assert f"name: circuits.{group}" in read("deploy/helm/regent/files/crds.yaml")
        assert re.escape(group) + "/fencing-token" in read("contrib/integrations/hooks/kubectl")
    left = git(checkout, "grep", "-IlE", PLACEHOLDER)
    assert set(left) <= {*SCRIPTS, os.path.relpath(__file__, SOURCE)}
    assert "already set" in set_repository(checkout).stderr
