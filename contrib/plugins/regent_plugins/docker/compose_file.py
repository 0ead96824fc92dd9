"""Reads the parts of a Compose service that Docker does not store in its containers.

These are the lifecycle hooks, and the configs and secrets that are not mounted. The files are
merged as in the Compose Specification (https://compose-spec.io), but only for those attributes.
"""
import collections
import dataclasses
import os
import pathlib
import posixpath
import re

from ..protocol import Failure
from .syntax import Replacement, ReplacementList, parse_documents, parse_env_file, split_command

PRE_STOP_LABEL = "regent.example/pre-stop"  # A command, for a Compose that has no pre_stop.
ATTRIBUTES = ("post_start", "pre_stop", "configs", "secrets", "labels", "environment")
FOLDERS = {"configs": "/", "secrets": "/run/secrets"}  # Where a relative target starts.
DEFAULT_MODE = 0o444
NESTING_MAX = 16  # Of `include` and `extends`, which can form a cycle.
VARIABLE = re.compile(r"\$(?:\$|([A-Za-z_]\w*)|\{(\w+)(?:(:?)([-+?])((?:[^{}]|\{[^{}]*\})*))?\})")

InjectedFile = collections.namedtuple("InjectedFile", "content uid gid mode")


@dataclasses.dataclass
class Definition:
    """Each hook is the body of a request that creates an exec instance."""

    post_start: list
    pre_stop: list
    files: dict  # By its path in a container, an InjectedFile, or None if only replicas have it.
    uncertain_variables: list  # Those of post_start that the deploying shell may have overridden.
    modified_at: float  # The time of the last change of a file that was read.
    fingerprint: str = None  # Definitions.deployed() sets it.


def as_list(value):
    return value if isinstance(value, list) else [value]


def as_dict(entries):
    """Converts entries of the form NAME=VALUE. The value is None if an entry has only a name."""
    parts = (each.partition("=") for each in entries)
    return {name: value if has_value else None for name, has_value, value in parts}


def merge(layers):
    """Merges definitions of a service, the base first. Each of ATTRIBUTES becomes a list."""
    merged = {}
    for layer in layers:
        earlier = {} if isinstance(layer, Replacement) else merged
        merged = {}
        for key in ATTRIBUTES:
            items = layer.get(key, [])
            kept = [] if isinstance(items, Replacement) else earlier.get(key, [])
            if isinstance(items, dict):
                items = [f"{k}" if v is None else f"{k}={v}" for k, v in items.items()]
            is_hook = key in ("post_start", "pre_stop")  # Compose omits one that is repeated.
            merged[key] = kept + [each for each in items or () if not (is_hook and each in kept)]
    return merged


def is_passed_on(name, value):
    """Returns true if an entry of `environment` gives the container Compose's own variable."""
    match = VARIABLE.fullmatch(f"${name}" if value is None else value)
    return bool(match) and name in (match[1], match[2]) and match[4] != "+"


class Reader:
    """Reads one service from the files of a Project."""

    def __init__(self, project, container_variables):
        self.project, self.container_variables = project, container_variables
        self.sources = {kind: {} for kind in FOLDERS}  # The top-level configs and secrets.
        # The directory and environment files of the project, and of each include of the service.
        self.scopes = [(project.directory, project.env_files)]
        self.uncertain_variables, self.modified_at = [], 0

    def read_text(self, path):
        path = pathlib.Path(path)
        text = path.read_text(encoding="utf-8-sig")
        # A link such as `current` can be pointed at older files.
        links = [each.lstat() for each in (path, *path.parents) if each.is_symlink()]
        # Unlike the modification time, this one is not preserved by mv or rsync.
        self.modified_at = max(self.modified_at, *(each.st_ctime for each in (path.stat(), *links)))
        return text

    def assignments(self):
        """Returns the names and values in the environment files. An include only adds names."""
        result = []
        for directory, paths in self.scopes:
            outer = dict(result)
            for path in paths or filter(os.path.isfile, [f"{directory}/.env"]):
                result += [
                    each for each in parse_env_file(self.read_text(path)) if each[0] not in outer
                ]
        return result

    def variable(self, name, assignments):
        """The shell that ran Compose is gone, but may have passed variables to the container."""
        if name == "COMPOSE_PROJECT_NAME":
            return self.project.name
        assignments = self.assignments() if assignments is None else assignments
        for index, (assigned, value) in reversed(list(enumerate(assignments))):
            if assigned == name:
                return self.interpolate(value, assignments[:index])
        return self.container_variables.get(name)

    def interpolate(self, text, assignments=None):
        """For a value in an environment file, pass the assignments that precede it."""

        def substitute(match):
            if match[0] == "$$":
                return "$"
            name, colon, operator, operand = match[1] or match[2], *match.groups()[2:]
            value = self.variable(name, assignments)
            if value is None or value != self.container_variables.get(name, value):
                self.uncertain_variables.append(name)
            is_set = bool(value) if colon else value is not None
            if operator == "+":
                return self.interpolate(operand, assignments) if is_set else ""
            if operator == "-" and not is_set:
                return self.interpolate(operand, assignments)
            if value is None:
                raise ValueError(
                    f"the variable {name} is neither in .env nor passed to the container"
                )
            return value

        return VARIABLE.sub(substitute, str(text).lower() if isinstance(text, bool) else str(text))

    def resolve(self, folder, paths):
        return [os.path.join(folder, self.interpolate(each)) for each in as_list(paths or [])]

    def documents(self, path, depth):
        if depth > NESTING_MAX:
            raise ValueError("include or extends is nested too deeply")
        return filter(None, parse_documents(self.read_text(path)))

    def extended(self, service, path, folder, depth):
        """Returns a service with what it extends. Compose ignores the rest of the base's file."""
        if not (base := service.get("extends")):
            return service
        base = base if isinstance(base, dict) else {"service": base}
        if "file" in base:
            (path,) = self.resolve(folder, base["file"])
            folder = os.path.dirname(path)
        name = self.interpolate(base["service"])
        bases = [
            self.extended(document["services"][name], path, folder, depth + 1)
            for document in self.documents(path, depth)
            if name in (document.get("services") or ())
        ]
        if not bases:
            raise ValueError(f"{path} has no service {name}")
        merged = type(service)(merge([*bases, dict(service)]))
        for key in ATTRIBUTES:  # The service's own tags also apply to earlier files.
            if isinstance(service.get(key), Replacement):
                merged[key] = ReplacementList(merged[key])
        return merged

    def included(self, entry, name, folder, depth):
        """Returns the layers of a service in an entry of `include`, and adopts its variables."""
        entry = entry if isinstance(entry, dict) else {"path": entry}
        paths, n_scopes = self.resolve(folder, entry["path"]), len(self.scopes)
        stated = self.resolve(folder, entry.get("project_directory"))
        directory = stated[0] if stated else os.path.dirname(paths[0])
        self.scopes.append((directory, self.resolve(folder, entry.get("env_file"))))
        if not (layers := list(self.layers(paths, name, directory, depth + 1))):
            del self.scopes[n_scopes:]
        return layers

    def layers(self, paths, name, folder, depth=0):
        """Yields the definitions of a service in files and in their includes, the base first."""
        for path in paths:
            for document in self.documents(path, depth):
                for entry in document.get("include") or ():
                    yield from self.included(entry, name, folder, depth)
                if (service := (document.get("services") or {}).get(name)) is not None:
                    yield self.extended(service, path, folder, depth)
                for kind, sources in self.sources.items():
                    for key, source in (document.get(kind) or {}).items():
                        earlier = {} if isinstance(source, Replacement) else sources.get(key, {})
                        sources[key] = {**earlier, **(source or {})}

    def hook(self, entry):
        command, environment = entry["command"], entry.get("environment") or []
        if isinstance(environment, dict):
            environment = [
                f"{name}={self.interpolate(value)}"
                for name, value in environment.items()
                if value is not None
            ]
        else:
            environment = list(map(self.interpolate, environment))
        return {
            "Cmd": split_command(self.interpolate(command))
            if isinstance(command, str)
            else list(map(self.interpolate, command)),
            "User": self.interpolate(entry.get("user", "")),
            "Privileged": self.interpolate(entry.get("privileged", False)) == "true",
            "WorkingDir": self.interpolate(entry.get("working_dir", "")),
            "Env": environment,
        }

    def stated_file(self, source, entry):
        """Returns an InjectedFile, or None if the deploying shell may have had a part in it."""
        content, mode = source.get("content"), entry.get("mode", DEFAULT_MODE)
        uid, gid = entry.get("uid", 0), entry.get("gid", 0)
        if not content or "$" in f"{content} {uid} {gid} {mode}".replace("$$", ""):
            return None
        mode = int(mode, 8) if isinstance(mode, str) else mode
        return InjectedFile(self.interpolate(content).encode(), int(uid), int(gid), mode)

    def injected_files(self, merged):
        files = {}
        for kind, folder in FOLDERS.items():
            for entry in merged[kind]:
                entry = entry if isinstance(entry, dict) else {"source": entry}
                name = self.interpolate(entry["source"])
                path = posixpath.join(folder, self.interpolate(entry.get("target") or name))
                if (source := self.sources[kind].get(name)) is None:
                    raise ValueError(f"the top-level {kind} lack {name}")
                if source.get("content") or source.get("environment"):
                    files[posixpath.normpath(path)] = self.stated_file(source, entry)
        return files

    def definition(self, service):
        if not (merged := merge(self.layers(self.project.files, service, self.project.directory))):
            raise ValueError(f"there is no service {service}")
        self.container_variables = {
            name: self.container_variables[name]
            for name, value in as_dict(merged["environment"]).items()
            if name in self.container_variables and is_passed_on(name, value)
        }
        if PRE_STOP_LABEL in (labels := as_dict(merged["labels"])):
            command = labels[PRE_STOP_LABEL]
            merged["pre_stop"] = [{"command": command}] if command else []
        pre_stop, files = list(map(self.hook, merged["pre_stop"])), self.injected_files(merged)
        self.uncertain_variables.clear()
        post_start = list(map(self.hook, merged["post_start"]))
        return Definition(post_start, pre_stop, files, self.uncertain_variables, self.modified_at)


def read_definition(project, service, container_variables):
    """Returns the Definition that a Project's files now have. Raises Failure if there is none."""
    try:
        return Reader(project, container_variables).definition(service)
    except (OSError, ImportError, ValueError, LookupError, TypeError, AttributeError) as error:
        raise Failure(
            f"cannot read the service from {', '.join(project.files)} ({error}): correct the file, "
            "the agent's access to it, or the plugin's --project"
        ) from None
