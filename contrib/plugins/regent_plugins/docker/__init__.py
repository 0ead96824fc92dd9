"""The Docker plugin: Compose and Swarm services (`regent help docker`)."""
import argparse

from ..protocol import serve
from . import projects


def main():
    parser = argparse.ArgumentParser(
        prog="regent-plugin-docker",
        description="Scale Docker Compose and Swarm services for regent-agent. "
        "See `regent help docker`.",
        epilog="It reads DOCKER_HOST, DOCKER_TLS_VERIFY and DOCKER_CERT_PATH.",
    )
    projects.add_options(parser)
    stated = projects.from_options(parser, parser.parse_args())
    try:
        from .plugin import Plugin
    except ImportError as error:
        parser.error(f"{error}; install the extra: regent-plugins[docker]")
    serve(Plugin(stated))
