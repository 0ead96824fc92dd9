"""Tests on-disk compatibility: the current version starts from the data directory of each
release. tests/data/make creates the archives in tests/data.
"""
import glob
import os
import shutil
import zipfile

import pytest
from fleet import OK, SOURCE, wait_until, write

STORED = sorted(glob.glob(os.path.join(SOURCE, "tests", "data", "*.zip")))


@pytest.mark.parametrize("stored", STORED, ids=os.path.basename)
def test_the_data_of_a_released_version_is_started_from(make_fleet, stored):
    fleet = make_fleet(1)
    controller = fleet.any()
    controller.stop()
    shutil.rmtree(controller.folder)
    with zipfile.ZipFile(stored) as packed:
        packed.extractall(controller.folder)
    fleet.start()
    target = fleet.regent_json("target", "show", "eu/shop/deployment/web")
    assert target["spec"]["max"] == 5 and target["desired"] == 2
    circuit = fleet.regent_json("circuit", "show", "eu/shop/circuit/pay")
    assert circuit["state"] == "open" and circuit["forced"]["note"] == "kept"
    assert fleet.regent_json("data", "show", "calendar")["document"] == [1, 2]
    assert fleet.regent_json("role", "list")[0]["who"] == "ann"
    assert fleet.regent_json("bundle", "show", "--region", "eu")["version"] == 1
    # The restored state accepts writes.
    assert fleet.regent("target", "set", "eu/shop/deployment/web",
                        "4").code == OK


def test_there_is_such_data():
    assert STORED


def test_who_reads_a_newer_format_is_named(make_fleet):
    fleet = make_fleet(1)
    controller = fleet.any()
    controller.stop()
    member = os.path.join(controller.folder, "member")
    with open(member, encoding="utf-8") as file:
        text = file.read()
    write(controller.folder, "member",
          text.replace("regent-member ", "regent-member 9", 1))
    write(controller.folder, "version", "9.8.7\n")
    controller.start(wait=False)
    wait_until(lambda: not controller.is_running(), 20, "the controller exits")
    assert "use regentd 9.8.7" in controller.log_text()
