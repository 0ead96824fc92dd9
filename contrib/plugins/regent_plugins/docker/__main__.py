"""Runs the plugin for `python3 -m regent_plugins.docker`."""
from . import main

main()
