"""Records which containers still need their post_start hooks, for a plugin that is restarted.

The record is an empty volume, because the container has no place for it: its labels cannot change,
its root may be read-only, and a logging driver keeps the name that it had when it started.
"""
import contextlib

import docker

PREFIX = "regent-post-start-"
SERVICE_LABEL = "regent.example/post-start"


def add(api, key, container_id):
    api.create_volume(PREFIX + container_id, labels={SERVICE_LABEL: "/".join(key)})


def discard(api, container_id):
    with contextlib.suppress(docker.errors.NotFound):
        api.remove_volume(PREFIX + container_id)


def container_ids(api, key):
    volumes = api.volumes({"label": f"{SERVICE_LABEL}={'/'.join(key)}"})["Volumes"] or ()
    return {each["Name"].removeprefix(PREFIX) for each in volumes}
