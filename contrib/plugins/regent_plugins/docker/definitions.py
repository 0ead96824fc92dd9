"""Finds the Definition with which a service was deployed, although its files may have been edited.

Docker stores no hooks, so they must come from the files. Each of these facts confirms that the
files describe a version of the service, and the plugin then remembers their Definition:

1. Compose has created a container from the same files, after their last change.
2. A clone has the fingerprint of the same Definition.
3. Compose is installed, and computes from the files the hash that the containers have.

Most edits concern other settings, so unconfirmed files are also accepted, but only if they have no
post_start hook and the containers do not contradict them.

`peers` are the inspected containers of one version, of which the first is to be cloned.
"""
import collections
import dataclasses
import hashlib
import json
import os
import subprocess
import threading
import time

from ..protocol import Failure
from . import injected_files
from .compose_file import Definition, read_definition
from .engine import unix_time
from .injected_files import REDEPLOY
from .labels import DEFINITION_LABEL, LABEL, clone_kind, deployed_project, own_variables

COMPOSE_TIMEOUT_S = 10  # A request to scale has 15 s by default.
RETRY_S = 60  # A refusal is kept for this long, so that not every observation runs Compose.


@dataclasses.dataclass
class Record:
    definition: Definition
    deployed_at: float  # When Compose last created a container of this version, or 0.
    checked_at: float  # A monotonic time.
    is_unedited: bool  # The result of is_unedited().
    is_confirmed: bool = False
    problem: str = None


def version(container):
    return container["Image"], container["Config"]["Labels"].get(LABEL + "config-hash")


def fingerprint(container, definition):
    """Returns a clone's DEFINITION_LABEL. Pass None for a definition that is not confirmed.

    It covers the image's ID, so no image can have a valid one.
    """
    parts = definition and (definition.post_start, sorted(definition.files))
    return hashlib.sha256(json.dumps([version(container), parts]).encode()).hexdigest()


def compose_confirms(project, container):
    """Returns true if Compose finds the container up to date. False proves nothing."""
    labels = container["Config"]["Labels"]
    command = ["docker", "compose", f"--project-name={project.name}"]
    command += [f"--project-directory={project.directory}"]
    command += [f"--file={each}" for each in project.files]
    command += [f"--env-file={each}" for each in project.env_files]
    command += ["config", f"--hash={labels[LABEL + 'service']}"]
    env = {key: os.environ[key] for key in ("PATH", "HOME", "DOCKER_CONFIG") if key in os.environ}
    try:
        output = subprocess.check_output(
            command,
            env=env,
            text=True,
            stdin=subprocess.DEVNULL,
            stderr=subprocess.DEVNULL,
            timeout=COMPOSE_TIMEOUT_S,
        )
    except (OSError, subprocess.SubprocessError):
        return False
    return labels.get(LABEL + "config-hash") in output.split()


def is_same_file(stated, deployed):
    """An agent that cannot see the deployed path may have the file in another folder."""
    try:
        return os.path.samefile(stated, deployed)
    except OSError:
        return os.path.basename(stated) == os.path.basename(deployed)


def is_unedited(project, container, definition, deployed_at):
    """Returns true if Compose has read exactly the stated files, in their present state."""
    deployed = deployed_project(container["Config"]["Labels"], container["Image"])
    stated, used = list(project.files), list(deployed.files)
    if project.env_files or deployed.env_files:
        stated += project.env_files or [f"{project.directory}/.env"]
        used += deployed.env_files or [f"{deployed.directory}/.env"]
    are_same = len(stated) == len(used) and all(map(is_same_file, stated, used))
    return are_same and definition.modified_at < deployed_at


def missing_input(project, container, definition):
    """Returns a problem if Compose may have had a file or a variable that the plugin lacks."""
    deployed = deployed_project(container["Config"]["Labels"], container["Image"])
    # The agent may see the files in another folder.
    stated = set(map(os.path.basename, (*project.files, *(project.env_files or [".env"]))))
    for flag, paths in ("--project", deployed.files), ("--env-file", deployed.env_files):
        for path in paths:
            if os.path.basename(path) not in stated:
                return f"the service was deployed with {path}: add it to the plugin's {flag}"
    if names := ", ".join(definition.uncertain_variables):
        return f"post_start uses {names}, which a shell may have set: set it in .env and {REDEPLOY}"
    return None


def confirm(api, project, peers, record):
    """Returns whether a Record's definition is confirmed. Raises Failure if it is unusable."""
    original, definition = peers[0], record.definition
    problem = missing_input(project, original, definition)
    known = {each["Config"]["Labels"].get(DEFINITION_LABEL) for each in peers if clone_kind(each)}
    known -= {None, fingerprint(original, None)}
    if (
        (record.is_unedited and not problem)
        or fingerprint(original, definition) in known
        or compose_confirms(project, original)
    ):
        return True
    if problem:
        raise Failure(problem)
    edited = f"{', '.join(project.files)} or its variables changed after the deployment"
    remedy = f"undo the edit, or {REDEPLOY}"
    if definition.modified_at < record.deployed_at:
        edited = "the service was deployed from other files than the plugin's command states"
        remedy = f"correct the command, or {REDEPLOY}"
    if known or definition.post_start:
        raise Failure(f"{edited}, so the deployed hooks and secrets are unknown: {remedy}")
    if path := injected_files.find_unlisted(api, original, definition.files):
        raise Failure(f"{edited}, and the service no longer lists {path}: {remedy}")
    return False


def is_current(record, definition, deployed_at):
    if deployed_at > record.deployed_at:
        return False
    is_due = record.problem and time.monotonic() > record.checked_at + RETRY_S
    return record.is_confirmed or (record.definition == definition and not is_due)


class Definitions:
    def __init__(self, projects):
        self.projects = projects
        self.records = collections.defaultdict(dict)  # By service, and then by version.
        self.locks = collections.defaultdict(threading.Lock)  # By service.

    def read(self, key, container):
        return read_definition(self.projects[key[0]], key[1], own_variables(container))

    def retain(self, key, versions):
        """Forgets the other versions of a service."""
        with self.locks[key]:
            for each in self.records[key].keys() - versions:
                del self.records[key][each]

    def pre_stop(self, key, container):
        """Returns the deployed hooks, or else those of the files, as `docker compose stop` does."""
        record = self.records[key].get(version(container))
        return (record.definition if record else self.read(key, container)).pre_stop

    def deployed(self, api, key, peers):
        """Returns the Definition for a clone, with its fingerprint. Raises Failure if unknown."""
        original = peers[0]
        current = self.read(key, original)
        deployed_at = max(0 if clone_kind(each) else unix_time(each["Created"]) for each in peers)
        with self.locks[key]:
            record = self.records[key].get(version(original))
            if not record or not is_current(record, current, deployed_at):
                unedited = is_unedited(self.projects[key[0]], original, current, deployed_at)
                record = Record(current, deployed_at, time.monotonic(), unedited)
                try:
                    record.is_confirmed = confirm(api, self.projects[key[0]], peers, record)
                except Failure as error:
                    record.problem = str(error)
                self.records[key][version(original)] = record
        if record.problem:
            raise Failure(record.problem)
        definition = record.definition
        # Compose's hash does not cover a config's content, and `docker compose start` may have
        # written an edited one. The content is therefore known only if it was never edited.
        files = {
            path: file if record.is_unedited and file == current.files.get(path) else None
            for path, file in definition.files.items()
            if not injected_files.is_mounted(original, path)
        }
        label = fingerprint(original, definition if record.is_confirmed else None)
        return dataclasses.replace(definition, files=files, fingerprint=label)
