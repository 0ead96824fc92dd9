"""Copies the secrets and configs that Compose writes into a container instead of mounting them.

A replica can change its copy. Compose writes a file from a tar archive, so its modification time is
a whole second between the container's creation and its start. A later write leaves another time.
The functions take containers as `docker inspect` shows them.
"""
import base64
import contextlib
import io
import json
import posixpath
import re
import sys
import tarfile

import docker

from ..protocol import Failure
from .compose_file import InjectedFile
from .engine import send, unix_time

FILE_BYTES_MAX = 1 << 20  # Swarm and Kubernetes allow no larger secret or config either.
ARCHIVE_BYTES_MAX = FILE_BYTES_MAX + (64 << 10)  # The rest is for the archive's headers.
CLOCK_ERROR_S = 2  # Compose rounds the time, and may run on another host.
SEARCHED_FILES_MAX = 200  # Each needs a request, and together they take a few seconds.
ANONYMOUS_VOLUME = re.compile("[0-9a-f]{64}")
PERMISSIONS = 0o777  # Docker sets higher bits for everything but a plain file.
DELETED = 2  # A kind of change in `docker diff`.
REDEPLOY = "run docker compose up --force-recreate for the service"


def is_mounted(container, path):
    """Returns true if a clone shares the file with this container."""
    return any(
        f"{path}/".startswith(each["Destination"].rstrip("/") + "/")
        for each in container["Mounts"]
        if each["Type"] != "tmpfs" and not ANONYMOUS_VOLUME.fullmatch(each.get("Name", ""))
    )


def request_file(api, method, container, path):
    url, headers = f"containers/{container['Id']}/archive", {"Accept-Encoding": "identity"}
    return send(api, method, url, params={"path": path}, headers=headers, stream=True)


def defect(api, container, path):
    """Returns why a container's file cannot be copied, or None."""
    try:
        with request_file(api, "HEAD", container, path) as response:
            stat = json.loads(base64.b64decode(response.headers["X-Docker-Container-Path-Stat"]))
    except docker.errors.NotFound:
        return "is missing"
    if stat["size"] > FILE_BYTES_MAX:
        return f"is larger than {FILE_BYTES_MAX >> 20} MiB"
    modified, state = unix_time(stat["mtime"]), container["State"]
    is_late = modified > unix_time(state["StartedAt"]) + CLOCK_ERROR_S
    is_changed = (
        stat["mode"] > PERMISSIONS
        or not modified.is_integer()
        or modified < unix_time(container["Created"]) - CLOCK_ERROR_S
        or (is_late and state["Status"] != "created")
    )
    return "was changed" if is_changed else None


def find_source(api, containers, path):
    """Returns the first container whose file can be copied. Raises Failure if there is none."""
    for container in containers:
        if not (reason := defect(api, container, path)):
            return container
    raise Failure(
        f"{path} {reason} in {container['Name'].lstrip('/')}, and no other replica can supply it: "
        f"{REDEPLOY}, or mount it with `file`"
    )


def download(api, container, path):
    """Returns an InjectedFile. The replica may change the file at any moment."""
    with request_file(api, "GET", container, path) as response:
        data = response.raw.read(ARCHIVE_BYTES_MAX)
    with contextlib.suppress(tarfile.TarError):
        with tarfile.open(fileobj=io.BytesIO(data), mode="r:") as archive:
            entry = archive.next()
            if entry.isfile() and entry.size <= FILE_BYTES_MAX and not defect(api, container, path):
                content = archive.extractfile(entry).read()
                return InjectedFile(content, entry.uid, entry.gid, entry.mode & PERMISSIONS)
    raise Failure(f"{path} changed while it was copied from {container['Name'].lstrip('/')}")


def check(api, containers, files):
    """Raises Failure if collect() would, but reads no content."""
    for path, stated in files.items():
        if not stated:
            find_source(api, containers, path)


def collect(api, containers, files):
    """Returns a Definition's `files` with an InjectedFile for every path."""
    result = {}
    for path, stated in files.items():
        try:
            copy = download(api, find_source(api, containers, path), path)
        except Failure:
            if not stated:
                raise
            copy = stated
        # An equal copy is preferred, because the default owner depends on Compose's version.
        result[path] = stated if stated and stated.content != copy.content else copy
    return result


def write(api, container_id, files):
    """Writes the result of collect() into a container that is not running."""
    if not files:
        return
    created, data = unix_time(api.inspect_container(container_id)["Created"]), io.BytesIO()
    with tarfile.open(fileobj=data, mode="w") as archive:
        for path, file in files.items():
            entry = tarfile.TarInfo(path.lstrip("/"))  # Docker creates missing folders.
            entry.size, entry.mtime = len(file.content), int(created)
            entry.uid, entry.gid, entry.mode = file.uid, file.gid, file.mode
            archive.addfile(entry, io.BytesIO(file.content))
    api.put_archive(container_id, "/", data.getvalue())


def find_unlisted(api, container, files):
    """Returns the path of a file that Compose has written and that `files` lacks, or None."""
    changed = {each["Path"] for each in api.diff(container["Id"]) or () if each["Kind"] != DELETED}
    # Docker resolves links among the folders, such as /var/run, so only the names are compared.
    names = set(map(posixpath.basename, files))
    paths = [
        each
        for each in changed - set(map(posixpath.dirname, changed))
        if posixpath.basename(each) not in names and not is_mounted(container, each)
    ]
    paths.sort(key=lambda each: (not each.startswith(("/run/secrets/", "/etc/")), each.count("/")))
    if len(paths) > SEARCHED_FILES_MAX:
        text = f"searching only {SEARCHED_FILES_MAX} of {len(paths)} files for secrets and configs"
        print(f"{container['Name'].lstrip('/')}: {text}", file=sys.stderr)
    return next((p for p in paths[:SEARCHED_FILES_MAX] if not defect(api, container, p)), None)
