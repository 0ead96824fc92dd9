"""Plugins that let regent-agent scale platforms and read their metrics."""
