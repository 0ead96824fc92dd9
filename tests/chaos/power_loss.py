"""A directory tree that can lose power, through the undo journal of disk_journal.h.

A power loss discards the writes and allocations that no sync of their file has covered, unless
they used O_DSYNC. It also undoes each creation, rename and removal that no sync of its directory
has covered. A truncation is durable at once.
"""
import os
import pathlib
import shutil
import struct

RECORD = struct.Struct("=4q")  # struct journal_record


def read_records(path):
    """Returns the complete records of a file, and the number of bytes that they take."""
    raw, records, start = path.read_bytes(), [], 0
    while start + RECORD.size <= len(raw):
        is_durable, file_size, offset, length = RECORD.unpack_from(raw, start)
        end = start + RECORD.size + length
        if end > len(raw):
            break
        records.append((is_durable, file_size, offset, raw[end - length : end]))
        start = end
    return records, start


def undo_changes(path, records):
    with open(path, "r+b", buffering=0) as file:
        for is_durable, file_size, offset, data in reversed(records):
            if not is_durable:
                os.pwrite(file.fileno(), data, offset)
                file.truncate(file_size)
        for is_durable, _, offset, data in records:
            if is_durable:
                os.pwrite(file.fileno(), data, offset)


class Volume:
    """An empty directory at `path`. A process that has `env` may use it, but must have ended
    when a method is called.
    """

    def __init__(self, path):
        self.path = pathlib.Path(path).resolve()
        self.journal = self.path.with_suffix(".journal")
        self.env = {"CHAOS_VOLUME": str(self.path)}
        self.path.mkdir()
        self.journal.mkdir()

    def keep_power(self):
        """Prepares the journal for another process, to which all changes stay visible."""
        for path in self.journal.glob("*.undo"):  # SIGKILL may have cut the last record short.
            os.truncate(path, read_records(path)[1])
        listed = {
            line.split()[1]
            for path in self.journal.glob("*.entries")
            for line in path.read_text(encoding="utf-8").splitlines()
        }
        for path in self.journal.iterdir():  # Free the space of durably removed files.
            if path.name.isdigit() and path.name not in listed and path.stat().st_nlink == 1:
                path.with_suffix(".undo").unlink(missing_ok=True)
                path.unlink()

    def lose_power(self):
        """Leaves only what was durable."""
        for path in self.journal.glob("*.undo"):
            undo_changes(path.with_suffix(""), read_records(path)[0])
        durable = self.path.with_suffix(".durable")
        self.restore_directory(self.path.stat().st_ino, durable)
        shutil.rmtree(self.path)
        shutil.rmtree(self.journal)
        durable.rename(self.path)
        self.journal.mkdir()
        self.sync_directory(self.path)

    def restore_directory(self, inode, path):
        path.mkdir(0o700)
        entries = self.journal / f"{inode}.entries"
        for line in entries.read_text(encoding="utf-8").splitlines() if entries.exists() else []:
            kind, child, name = line.split(" ", 2)
            if kind == "d":
                self.restore_directory(child, path / name)
            else:
                os.link(self.journal / child, path / name)

    def sync_directory(self, path):
        """Records a whole tree as durable."""
        lines = []
        for child in path.iterdir():
            inode = child.stat().st_ino
            lines.append(f"{'d' if child.is_dir() else 'f'} {inode} {child.name}\n")
            if child.is_dir():
                self.sync_directory(child)
            elif not (self.journal / str(inode)).exists():
                os.link(child, self.journal / str(inode))
        entries = self.journal / f"{path.stat().st_ino}.entries"
        entries.write_text("".join(lines), encoding="utf-8")
