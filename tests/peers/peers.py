"""Programs of others that tests stand opposite, as contrib/peers got them."""
import contextlib
import glob
import json
import os
import pkgutil
import shutil
import sys

import pytest
from fleet import Process, http_get, until, write

TOP = os.path.join(os.path.dirname(os.path.abspath(__file__)), "..", "..")


def find(name):
    """The path of a program, or None."""
    folder = os.environ.get("PEERS") or os.path.join(TOP, "build", "peers")
    found = sorted(glob.glob(os.path.join(folder, f"{name}-*")))
    return os.path.abspath(found[-1]) if found else None


def peer(name):
    """The same; a test of it is skipped where it is not there."""
    return find(name) or pytest.skip(f"no {name}: contrib/peers gets it")


def installed(name):
    """The same of a program that is Debian's."""
    return shutil.which(name) or \
        pytest.skip(f"no {name}: contrib/peers gets it")


@contextlib.contextmanager
def python_packages(name):
    """Makes a peer's Python packages importable, in preference to the system's.

    Modules that are already imported under the same names are hidden meanwhile.
    For example, pytest imports Debian's attrs, which is too old for pygls.
    """
    folder = peer(name)
    provided = {module.name for module in pkgutil.iter_modules([folder])}
    hidden = {module: sys.modules.pop(module) for module in list(sys.modules)
              if module.split(".")[0] in provided}
    sys.path.insert(0, folder)
    try:
        yield
    finally:
        sys.path.remove(folder)
        sys.modules.update(hidden)


class Envoy(Process):
    """With an example of contrib/, where `changes` are other ports and times, and with
    what a test has beside that."""

    def __init__(self, folder, example, changes, **more):
        super().__init__("envoy", [], os.path.join(folder, "envoy.log"))
        with open(os.path.join(TOP, "contrib", "integrations", "envoy", example),
                  encoding="utf-8") as file:
            text = file.read()
        for old, new in changes.items():
            assert text.count(old) in (1, 2)
            text = text.replace(old, str(new))
        admin = {"address": {"socket_address": {
            "address": "127.0.0.1", "port_value": self.http}}}
        self.words = [peer("envoy"), "--concurrency", "1",
                      "--disable-hot-restart", "-l", "warn",
                      "-c", write(folder, "envoy.yaml", text),
                      "--config-yaml", json.dumps({"admin": admin, **more})]

    def wait(self):
        until(lambda: http_get(self.http, "/ready")[0] == 200, 60, self.text)
