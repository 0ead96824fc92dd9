"""Locates and runs the third-party programs (peers) that contrib/peers installs."""
import contextlib
import glob
import hashlib
import json
import os
import pathlib
import pkgutil
import shutil
import sys

import pytest
from harness import SOURCE
from harness.fleet import Process, http_get, wait_until, write


def find(name):
    """Returns the path of a peer, or None if it is not installed.

    The folder of packages from PyPI or npm is named for the hash of their lock file. Any other
    peer is named for its version.
    """
    folder = os.environ.get("PEERS") or os.path.join(SOURCE, "build", "peers")
    lock = next(pathlib.Path(SOURCE, "tests/lockfiles").glob(f"{name}.*"), None)
    suffix = hashlib.sha256(lock.read_bytes()).hexdigest()[:8] if lock else "*"
    matches = sorted(glob.glob(os.path.join(folder, f"{name}-{suffix}")))
    return os.path.abspath(matches[-1]) if matches else None


def peer(name):
    """Returns the path of a peer, or skips the test."""
    return find(name) or pytest.skip(f"{name} is not installed; run contrib/peers")


def installed(name):
    """Returns the path of a program in PATH, or skips the test."""
    return shutil.which(name) or pytest.skip(f"{name} is not installed; run contrib/peers")


def python_command(name: str) -> list[str]:
    """Returns a command that runs Python with a peer's packages, or skips the test."""
    return ["env", f"PYTHONPATH={peer(name)}", sys.executable]


@contextlib.contextmanager
def python_packages(name):
    """Makes a peer's Python packages importable, in preference to those of the tests.

    Modules that are already imported under the same names are hidden meanwhile.
    For example, two peers can pin different versions of one package.
    """
    folder = peer(name)
    provided = {module.name for module in pkgutil.iter_modules([folder])}
    hidden = {
        module: sys.modules.pop(module)
        for module in list(sys.modules)
        if module.split(".")[0] in provided
    }
    sys.path.insert(0, folder)
    try:
        yield
    finally:
        sys.path.remove(folder)
        sys.modules.update(hidden)


class Envoy(Process):
    """Envoy with an example configuration from contrib/integrations/envoy. `changes` maps
    strings in the example to replacements; keyword arguments add top-level configuration.
    """

    def __init__(self, folder, example, changes, **kwargs):
        super().__init__("envoy", [], os.path.join(folder, "envoy.log"))
        with open(
            os.path.join(SOURCE, "contrib", "integrations", "envoy", example), encoding="utf-8"
        ) as file:
            text = file.read()
        for old, new in changes.items():
            assert text.count(old) in (1, 2)
            text = text.replace(old, str(new))
        admin = {"address": {"socket_address": {"address": "127.0.0.1", "port_value": self.http}}}
        self.argv = [
            peer("envoy"),
            "--concurrency",
            "1",
            "--disable-hot-restart",
            "-l",
            "warn",
            "-c",
            write(folder, "envoy.yaml", text),
            "--config-yaml",
            json.dumps({"admin": admin, **kwargs}),
        ]

    def wait(self):
        wait_until(lambda: http_get(self.http, "/ready")[0] == 200, 60, self.log_text)
