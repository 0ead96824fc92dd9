"""The Compose projects that the operator has stated, and the options that state them."""
import argparse
import dataclasses
import os
import re


@dataclasses.dataclass
class Project:
    """All paths are absolute. As for Compose, the default directory is that of the first file."""

    name: str
    files: list
    env_files: list = ()
    directory: str = None

    def __post_init__(self):
        self.directory = self.directory or os.path.dirname(self.files[0])

    def arguments(self):
        """Returns the plugin's arguments that state this project."""
        words = ["--project", f"{self.name}={','.join(self.files)}"]
        if self.env_files:
            words += ["--env-file", f"{self.name}={','.join(self.env_files)}"]
        if self.directory != os.path.dirname(self.files[0]):
            words += ["--project-directory", f"{self.name}={self.directory}"]
        return words


class PathsByProject(argparse.Action):
    """Collects values of the form NAME=PATH,... in a dictionary."""

    def __call__(self, parser, options, value, flag=None):
        name, _, paths = value.partition("=")
        stated = getattr(options, self.dest)
        if not re.fullmatch("[a-z0-9_-]+", name) or not all(map(os.path.isabs, paths.split(","))):
            parser.error(f"{flag} {value}: expected {self.metavar}, with absolute paths")
        if name in stated:
            parser.error(f"{flag} names {name} twice: separate its files with commas")
        stated[name] = paths


def add_options(parser):
    for flag, metavar, text in (
        ("--project", "NAME=FILE,...", "scale this Compose project, which has these files"),
        ("--env-file", "NAME=FILE,...", "read a project's variables from these files, not .env"),
        ("--project-directory", "NAME=DIR", "resolve a project's relative paths from here"),
    ):
        parser.add_argument(flag, action=PathsByProject, default={}, metavar=metavar, help=text)


def from_options(parser, options):
    """Returns the stated projects, or exits with a usage error."""
    for name in *options.env_file, *options.project_directory:
        if name not in options.project:
            parser.error(f"the project {name} also needs --project {name}=FILE")
    return [
        Project(
            name,
            files.split(","),
            options.env_file[name].split(",") if name in options.env_file else (),
            options.project_directory.get(name),
        )
        for name, files in options.project.items()
    ]
