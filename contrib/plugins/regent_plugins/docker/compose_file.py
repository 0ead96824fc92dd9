"""Reads the parts of a Compose service that Docker does not store in its containers.

These are the lifecycle hooks, and the paths of configs and secrets. The files are merged as in
the Compose Specification (https://compose-spec.io), but only for those four attributes.
"""
import dataclasses
import functools
import json
import os
import posixpath
import re
import shlex

LABEL = "com.docker.compose."
PRE_STOP_LABEL = "regent.example/pre-stop"  # A command, which replaces the file's hooks.
ATTRIBUTES = ("post_start", "pre_stop", "configs", "secrets")
NESTING_MAX = 16  # Of `include` and `extends`, which can form a cycle.
PARSED_FILES_MAX = 256
VARIABLE = re.compile(r"\$(?:\$|(\w+)|\{(\w+)(?:(:?)([-+?])((?:[^{}]|\{[^{}]*\})*))?\})")
ENV_FILE_LINE = re.compile(
    r"""^[ \t]*(?:export +)?(\w+) *= *(?:"([^"]*)"|'([^']*)'|(.*?))[ \t]*(?: #.*)?$""", re.MULTILINE
)


@dataclasses.dataclass
class Definition:
    """Each hook is the body of a request that creates an exec instance."""

    post_start: list = ()
    pre_stop: list = ()
    paths: list = ()  # Where configs and secrets appear in a container.
    problem: str = None  # Why the files could not be read.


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


def read_text(path):
    with open(path, encoding="utf-8") as file:
        return file.read()


def as_list(value):
    return value if isinstance(value, list) else [value]


class Project:
    """The files and variables of the project that created a container."""

    def __init__(self, config):
        self.config, labels = config, config["Labels"]
        self.folder = labels.get(LABEL + "project.working_dir", "")
        self.files = labels.get(LABEL + "project.config_files", "").split(",")
        self.env_files = labels.get(LABEL + "project.environment_file") or f"{self.folder}/.env"

    @functools.cached_property
    def variables(self):
        """The shell that ran Compose is gone, but may have passed variables to the container."""
        variables = dict(each.partition("=")[::2] for each in self.config.get("Env") or ())
        for path in filter(os.path.exists, self.env_files.split(",")):
            for name, *values in ENV_FILE_LINE.findall(read_text(path)):
                variables[name] = "".join(values)
        return variables

    def interpolate(self, text):
        def substitute(match):
            if match[0] == "$$":
                return "$"
            name, colon, operator, operand = match[1] or match[2], *match.groups()[2:]
            value = self.variables.get(name)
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

        for document in filter(None, parse(read_text(path))):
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

    def attributes(self, name):
        """Returns the merged list of each of ATTRIBUTES."""
        layers = [each for path in self.files for each in self.layers(path, name, self.folder)]
        if not layers:
            raise ValueError(f"there is no service {name}")
        merged = dict.fromkeys(ATTRIBUTES, [])
        for layer in layers:
            for key in ATTRIBUTES:
                items = layer.get(key)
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

    def target(self, entry, folder):
        path = entry.get("target") or entry["source"] if isinstance(entry, dict) else entry
        return posixpath.join(folder, self.interpolate(path))

    def definition(self):
        merged = self.attributes(self.config["Labels"][LABEL + "service"])
        return Definition(
            post_start=list(map(self.hook, merged["post_start"])),
            pre_stop=list(map(self.hook, merged["pre_stop"])),
            paths=[self.target(each, "/") for each in merged["configs"]]
            + [self.target(each, "/run/secrets") for each in merged["secrets"]],
        )


def read_definition(container):
    """Returns the Definition of an inspected container's service."""
    labels, definition = container["Config"]["Labels"], Definition()
    # Compose 1 has no hooks, and mounts all configs and secrets.
    if not labels.get(LABEL + "version", "").startswith("1."):
        project = Project(container["Config"])
        try:
            definition = project.definition()
        except (OSError, ImportError, ValueError, LookupError, TypeError, AttributeError) as error:
            definition.problem = (
                f"cannot read the service's hooks from {', '.join(project.files)} ({error}), so "
                f"no container is removed: correct that, or set the label {PRE_STOP_LABEL}"
            )
    if PRE_STOP_LABEL in labels:
        try:
            command = shlex.split(labels[PRE_STOP_LABEL])
        except ValueError as error:
            definition.problem = f"the label {PRE_STOP_LABEL} is not a command: {error}"
        else:
            definition.pre_stop, definition.problem = [{"Cmd": command}] if command else [], None
    return definition
