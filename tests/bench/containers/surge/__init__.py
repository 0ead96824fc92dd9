"""The modules of bench_surge.py."""
