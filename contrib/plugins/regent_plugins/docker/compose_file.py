"""Reads the parts of a Compose service that Docker does not store in its containers.

These are the lifecycle hooks, and the configs and secrets that are not mounted. The files are
merged as in the Compose Specification (https://compose-spec.io), but only for those attributes.
"""
import collections
import dataclasses
import functools
import json
import os
import posixpath
import re
import shlex

from ..protocol import Failure

PRE_STOP_LABEL = "regent.example/pre-stop"  # A command, for a Compose that has no pre_stop.
ATTRIBUTES = ("post_start", "pre_stop", "configs", "secrets", "labels")
FOLDERS = {"configs": "/", "secrets": "/run/secrets"}  # Where a relative target starts.
DEFAULT_MODE = 0o444
NESTING_MAX = 16  # Of `include` and `extends`, which can form a cycle.
PARSED_FILES_MAX = 256
VARIABLE = re.compile(r"\$(?:\$|(\w+)|\{(\w+)(?:(:?)([-+?])((?:[^{}]|\{[^{}]*\})*))?\})")
ENV_FILE_LINE = re.compile(
    r"""^[ \t]*(?:export +)?(\w+) *= *(?:"([^"]*)"|'([^']*)'|(.*?))[ \t]*(?: #.*)?$""", re.MULTILINE
)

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


class Replacement(list):
    """A list with the tag !override or !reset, which is not appended to that of an earlier file."""


def parse_yaml(text):
    import yaml

    def construct_tagged(loader, node):
        if isinstance(node, yaml.SequenceNode) and node.tag == "!override":
            return Replacement(loader.construct_sequence(node, deep=True))
        if isinstance(node, yaml.MappingNode) and node.tag == "!override":
            return loader.construct_mapping(node, deep=True)
        return Replacement() if node.tag == "!reset" else node.value

    class Loader(yaml.SafeLoader):
        pass

    Loader.add_constructor(None, construct_tagged)
    try:
        return list(yaml.load_all(text, Loader))
    except yaml.YAMLError as error:  # Its text quotes the file, which may have secrets.
        mark = getattr(error, "problem_mark", None)
        raise ValueError("invalid YAML" + (f" in line {mark.line + 1}" if mark else "")) from None


@functools.lru_cache(PARSED_FILES_MAX)
def parse(text):
    """Returns the documents of a file. Compose also accepts JSON, not all of which is YAML 1.1."""
    try:
        return [json.loads(text)]
    except ValueError:
        return parse_yaml(text)


def as_list(value):
    return value if isinstance(value, list) else [value]


class Reader:
    """Reads one service from the files of a Project."""

    def __init__(self, project, container_variables):
        self.project, self.container_variables = project, container_variables
        self.sources = {kind: {} for kind in FOLDERS}  # The top-level configs and secrets.
        self.uncertain_variables, self.modified_at = [], 0

    def read_text(self, path):
        with open(path, encoding="utf-8") as file:
            text = file.read()
            # Unlike the modification time, this one is not preserved by mv or rsync.
            self.modified_at = max(self.modified_at, os.fstat(file.fileno()).st_ctime)
        return text

    @functools.cached_property
    def variables(self):
        """The shell that ran Compose is gone, but may have passed variables to the container."""
        variables = {**self.container_variables, "COMPOSE_PROJECT_NAME": self.project.name}
        default = filter(os.path.exists, [f"{self.project.directory}/.env"])
        for path in self.project.env_files or default:
            for name, *values in ENV_FILE_LINE.findall(self.read_text(path)):
                variables[name] = "".join(values)
        return variables

    def interpolate(self, text):
        def substitute(match):
            if match[0] == "$$":
                return "$"
            name, colon, operator, operand = match[1] or match[2], *match.groups()[2:]
            value = self.variables.get(name)
            if value is None or value != self.container_variables.get(name, value):
                self.uncertain_variables.append(name)
            is_set = bool(value) if colon else value is not None
            if operator == "+":
                return self.interpolate(operand) if is_set else ""
            if operator == "-" and not is_set:
                return self.interpolate(operand)
            if value is None:
                raise ValueError(f"the variable {name} is in neither .env nor the container")
            return value

        return VARIABLE.sub(substitute, str(text).lower() if isinstance(text, bool) else str(text))

    def layers(self, path, name, folder, depth=0):
        """Yields the definitions of a service in a file and in those it names, the base first."""
        if depth > NESTING_MAX:
            raise ValueError("include or extends is nested too deeply")

        def nested(other, service):
            other = os.path.join(folder, self.interpolate(other))
            return self.layers(other, service, os.path.dirname(other), depth + 1)

        for document in filter(None, parse(self.read_text(path))):
            for entry in document.get("include") or ():
                for other in as_list(entry["path"] if isinstance(entry, dict) else entry):
                    yield from nested(other, name)
            if service := (document.get("services") or {}).get(name):
                base = service.get("extends") or {}
                base = base if isinstance(base, dict) else {"service": base}
                if "file" in base:
                    yield from nested(base["file"], base["service"])
                elif base:
                    yield from self.layers(path, base["service"], folder, depth + 1)
                yield service
            for kind, sources in self.sources.items():
                sources.update(document.get(kind) or {})

    def attributes(self, name):
        """Returns the merged list of each of ATTRIBUTES."""
        files, folder = self.project.files, self.project.directory
        layers = [each for path in files for each in self.layers(path, name, folder)]
        if not layers:
            raise ValueError(f"there is no service {name}")
        merged = dict.fromkeys(ATTRIBUTES, [])
        for layer in layers:
            for key in ATTRIBUTES:
                items = layer.get(key)
                if key == "labels" and isinstance(items, dict):
                    items = [f"{label}={value or ''}" for label, value in items.items()]
                if isinstance(items, Replacement):
                    merged[key] = items
                elif items:
                    merged[key] = merged[key] + items
        return merged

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
            "Cmd": shlex.split(self.interpolate(command))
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
        if content is None or "$" in f"{content} {uid} {gid} {mode}".replace("$$", ""):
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
        merged = self.attributes(service)
        labels = dict(each.partition("=")[::2] for each in merged["labels"])
        if (command := labels.get(PRE_STOP_LABEL)) is not None:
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
