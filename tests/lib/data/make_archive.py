"""Archives a controller's data directory for tests/system/test_formats.py.

At each release, run this file with `tests/lib/py` and the argument VERSION-libraft-X.Y, in a build
directory for each version of libraft, and commit the archives.
All later versions must be able to start from
them, with any libraft. An archive has a snapshot, and log entries after it.
"""
import glob
import os
import sys
import zipfile

HERE = os.path.dirname(os.path.abspath(__file__))

from harness import fleet as fleets
from harness import wire

PAGE = 4096
SNAPSHOT_ENTRIES = 128


def fill(fleet, folder):
    """Creates the objects that test_formats.py expects."""
    for args, text in (
        (
            ("target", "put", "eu/shop/deployment/web", "-"),
            "min: 2\nmax: 5\nactuator: {labels: {rack: a}}\n",
        ),
        (("circuit", "put", "eu/shop/circuit/pay", "-"), "service: pay\n"),
        (("circuit", "override", "eu/shop/circuit/pay", "open", "--note", "kept"), None),
        (("data", "put", "calendar", "-"), "[1, 2]\n"),
        (("auth", "role", "grant", "ann", "viewer"), None),
        (("bundle", "push", fleets.make_bundle(folder), "--region", "eu"), None),
    ):
        result = fleet.regent(*args, stdin=text)
        assert result.code == fleets.OK, result


def fill_log(fleet):
    """Writes until there is a snapshot, and leaves entries after it."""
    controller = fleet.any()
    with wire.Admin(controller.socket) as session:
        for number in range(SNAPSHOT_ENTRIES):
            session.write(
                "target put", key="eu/shop/deployment/filler", spec={"min": 1, "max": 1 + number}
            )
    fleets.wait_until(
        lambda: glob.glob(controller.folder + "/raft/snapshot-*[0-9]"), 30, "there is a snapshot"
    )
    fleet.regent_json("data", "put", "recent", "-", stdin="1")


def pack(folder, out):
    """Zips the directory, without the trailing empty pages of the LMDB files."""
    with zipfile.ZipFile(out, "w", zipfile.ZIP_LZMA) as packed:
        for top, _, names in os.walk(folder):
            for name in sorted(names):
                path = os.path.join(top, name)
                with open(path, "rb") as file:
                    data = file.read()
                if name in ("data.mdb", "log.mdb"):
                    used = len(data.rstrip(b"\0"))
                    data = data[: -(-used // PAGE) * PAGE]
                packed.writestr(
                    zipfile.ZipInfo(os.path.relpath(path, folder)), data, zipfile.ZIP_LZMA
                )


def main():
    fleet = fleets.Fleet(1, "--snapshot-entries", str(SNAPSHOT_ENTRIES))
    try:
        fleet.start()
        fill(fleet, os.path.join(fleet.home, "bundle"))
        fill_log(fleet)
        controller = fleet.any()
        controller.stop(10)
        pack(controller.folder, os.path.join(HERE, sys.argv[1] + ".zip"))
    finally:
        fleet.close()


if __name__ == "__main__":
    main()
