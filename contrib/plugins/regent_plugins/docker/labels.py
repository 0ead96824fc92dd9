"""Tells the labels that a container's creator has set from those that it inherits from its image.

Docker merges both. An image can have any label: its author chooses them, and `docker commit` copies
all labels of a replica. The functions take a container's labels and the ID of its image.
"""
import functools
import os

import docker

from .engine import connect
from .projects import Project

LABEL = "com.docker.compose."
CLONE_LABEL = "regent.example/clone"
DEFINITION_LABEL = "regent.example/definition"  # See definitions.fingerprint().
CACHED_IMAGES_MAX = 1024


@functools.lru_cache(CACHED_IMAGES_MAX)
def inspect_image(image_id):
    with connect() as api:
        config = api.inspect_image(image_id).get("Config") or {}
    return config.get("Labels") or {}, config.get("Env") or ()


def are_inherited(labels, image_id, *names):
    """Returns true if the image has the same values for all names, or None if it was deleted."""
    try:
        image_labels, _ = inspect_image(image_id)
    except docker.errors.NotFound:
        return None
    return all(labels.get(name) == image_labels.get(name) for name in names)


def is_from_compose(labels, image_id):
    """Returns true if Compose has created the container, or the one of which it is a clone.

    Compose then has overwritten the labels of the project, the service and the number. They prove
    nothing themselves, because an image from `build:` has the first two with the same values.
    """
    if labels.get(LABEL + "image") == image_id:  # An image cannot contain its own digest.
        return True
    return are_inherited(labels, image_id, LABEL + "config-hash", LABEL + "image") is False


def is_clone(labels, image_id):
    return CLONE_LABEL in labels and not are_inherited(
        labels, image_id, CLONE_LABEL, DEFINITION_LABEL
    )


def clone_kind(container):
    """Returns the CLONE_LABEL of an inspected container, or None if it is not a clone."""
    labels = container["Config"]["Labels"]
    return labels[CLONE_LABEL] if is_clone(labels, container["Image"]) else None


def own_variables(container):
    """Returns the environment of an inspected container, without that of its image."""
    try:
        _, inherited = inspect_image(container["Image"])
    except docker.errors.NotFound:
        return {}
    entries = container["Config"].get("Env") or ()
    return dict(each.partition("=")[::2] for each in entries if each not in inherited)


def deployed_project(labels, image_id):
    """Returns the Project that Compose has recorded. The plugin never opens its paths."""
    directory = labels.get(LABEL + "project.working_dir", "/")
    env_label = LABEL + "project.environment_file"  # Compose does not always overwrite this one.

    def paths(label):
        names = labels.get(label, "").split(",")
        return [os.path.join(directory, each) for each in names if each not in ("", "-")]

    return Project(
        labels[LABEL + "project"],
        paths(LABEL + "project.config_files") or [os.path.join(directory, "compose.yaml")],
        paths(env_label) if are_inherited(labels, image_id, env_label) is False else (),
        directory,
    )
