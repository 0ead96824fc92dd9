"""Gives a daemon a disk that a test can slow down, stall or break.

tests/chaos/disk_faults.c does the work, and lists the modes.
"""
import os

import pytest
from harness.fleet import is_sanitized, program

LIBRARY = program("tests/chaos/.libs/disk_faults.so")

needs_preload = pytest.mark.skipif(is_sanitized(), reason="a sanitizer does not allow LD_PRELOAD")


def attach(member):
    """Makes the member's next start preload the library. Its disk is healthy at first."""
    member.env = {**member.env, "LD_PRELOAD": LIBRARY, "CHAOS_DISK": member.folder + ".disk"}


def set_disk(member, mode):
    """Sets the mode of the member's disk, atomically. The mode "" is a healthy disk."""
    path = member.env["CHAOS_DISK"]
    with open(path + ".new", "w", encoding="ascii") as file:
        file.write(mode)
    os.rename(path + ".new", path)
