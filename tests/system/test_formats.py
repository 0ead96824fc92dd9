"""Tests on-disk compatibility: the current version starts from the data directory of each
release, whichever version of libraft wrote it. tests/lib/data/make_archive.py creates the archives in
tests/lib/data.
"""
import glob
import os
import shutil
import zipfile

import pytest
from harness.fleet import OK, SOURCE, wait_until, write

STORED = sorted(glob.glob(os.path.join(SOURCE, "tests", "lib", "data", "*.zip")))


def start_from(fleet, stored, skipped=()):
    """Restarts the only controller on an archive's files, except those under `skipped`."""
    controller = fleet.any()
    controller.stop()
    shutil.rmtree(controller.folder)
    with zipfile.ZipFile(stored) as packed:
        packed.extractall(
            controller.folder, [name for name in packed.namelist() if not name.startswith(skipped)]
        )
    fleet.start()


@pytest.mark.parametrize("stored", STORED, ids=os.path.basename)
def test_the_data_of_a_released_version_is_started_from(make_fleet, stored):
    fleet = make_fleet(1)
    start_from(fleet, stored)
    target = fleet.regent_json("target", "show", "eu/shop/deployment/web")
    assert target["spec"]["max"] == 5 and target["desired"] == 2
    circuit = fleet.regent_json("circuit", "show", "eu/shop/circuit/pay")
    assert circuit["state"] == "open" and circuit["override"]["note"] == "kept"
    assert fleet.regent_json("data", "show", "calendar")["document"] == [1, 2]
    assert fleet.regent_json("auth", "role", "list")[0]["principal"] == "ann"
    assert fleet.regent_json("bundle", "show", "--region", "eu")["version"] == 1
    # The restored state accepts writes.
    assert (
        fleet.regent("target", "override", "eu/shop/deployment/web", "--replicas", "4").code == OK
    )


@pytest.mark.parametrize("libraft", ["0.15", "0.22"])
def test_state_is_rebuilt_from_the_snapshot_and_log_of_either_libraft(make_fleet, libraft):
    fleet = make_fleet(1)
    start_from(
        fleet,
        os.path.join(SOURCE, "tests", "lib", "data", f"0.1.0-libraft-{libraft}.zip"),
        skipped="state/",
    )
    fleet.any().wait_log("installed snapshot")
    # The documents are in the snapshot, a closed segment and an open segment.
    for name, document in ("calendar", [1, 2]), ("closed", 1), ("open", 2):
        assert fleet.regent_json("data", "show", name)["document"] == document


def test_there_is_such_data():
    assert STORED


def test_newer_format_is_refused_with_the_version_that_wrote_it(make_fleet):
    fleet = make_fleet(1)
    controller = fleet.any()
    controller.stop()
    member = os.path.join(controller.folder, "member")
    with open(member, encoding="utf-8") as file:
        text = file.read()
    write(controller.folder, "member", text.replace("regent-member ", "regent-member 9", 1))
    write(controller.folder, "version", "9.8.7\n")
    controller.start(wait=False)
    wait_until(lambda: not controller.is_running(), 20, "the controller exits")
    controller.wait_log("use regentd 9.8.7")
