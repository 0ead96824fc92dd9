"""Reads a member's Raft log without regentd. src/storage/raft/log_row.c defines the rows."""
import ctypes
import os
import re
import struct
from typing import NamedTuple

# The messages that a member logs.
INSTALLED = "installed the leader's snapshot"
TRUNCATED = "removed uncommitted entries from the Raft log"
DIVERGED = "state hash mismatch"

MDB_NOSUBDIR, MDB_RDONLY, MDB_NOLOCK, MDB_NEXT = 0x4000, 0x20000, 0x400000, 8
INDEX_BYTES, ENTRY_HEADER_BYTES = 8, 13


class Log(NamedTuple):
    term: int
    voted_for: int
    first: int
    next: int
    snapshot_index: int
    entry_sizes: list


class MdbValue(ctypes.Structure):
    _fields_ = ("size", ctypes.c_size_t), ("data", ctypes.c_void_p)


def read_values(path):
    """Returns the values of the log in the order of their indexes, each with all its parts."""
    lmdb, ref = ctypes.CDLL("liblmdb.so.0"), ctypes.byref
    env, txn, cursor = (ctypes.c_void_p() for _ in range(3))
    table, key, value, values = ctypes.c_uint(), MdbValue(), MdbValue(), {}
    assert lmdb.mdb_env_create(ref(env)) == 0
    try:
        flags = MDB_NOSUBDIR | MDB_RDONLY | MDB_NOLOCK
        assert lmdb.mdb_env_open(env, os.fsencode(path), flags, 0) == 0, f"cannot open {path}"
        assert lmdb.mdb_txn_begin(env, None, MDB_RDONLY, ref(txn)) == 0
        assert lmdb.mdb_dbi_open(txn, None, 0, ref(table)) == 0
        assert lmdb.mdb_cursor_open(txn, table, ref(cursor)) == 0
        while lmdb.mdb_cursor_get(cursor, ref(key), ref(value), MDB_NEXT) == 0:
            index = ctypes.string_at(key.data, INDEX_BYTES)
            values[index] = values.get(index, b"") + ctypes.string_at(value.data, value.size)
        lmdb.mdb_cursor_close(cursor)
        lmdb.mdb_txn_abort(txn)
    finally:
        lmdb.mdb_env_close(env)
    return list(values.values())


def read(data_dir):
    """Returns the log of a stopped member, or an empty one if it has none."""
    path = os.path.join(data_dir, "raft", "log.mdb")
    values = read_values(path) if os.path.exists(path) and os.path.getsize(path) else []
    if not values:  # A rejoin was interrupted.
        return Log(0, 0, 0, 0, 0, [])
    *entries, state = values
    sizes = [len(entry) - ENTRY_HEADER_BYTES for entry in entries]
    return Log(*struct.unpack_from(">12x5Q", state), sizes)


def snapshots(data_dir):
    """Returns the indexes of the complete snapshot files. The member may be running."""
    names = os.listdir(os.path.join(data_dir, "raft"))
    return [int(match[1]) for name in names if (match := re.fullmatch(r"snapshot-(\d+)", name))]


def newest_snapshot(data_dir):
    return max(snapshots(data_dir), default=0)
