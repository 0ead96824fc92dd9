"""The modules of bench_cpu_surge.py."""
