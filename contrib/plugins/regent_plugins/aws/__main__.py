"""Runs the plugin for `python3 -m regent_plugins.aws`."""
from . import main

main()
