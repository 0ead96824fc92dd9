"""The test bed of the benchmarks on containers and pods: namespaces, a log and a load monitor."""

import argparse
import asyncio
import concurrent.futures
import contextlib
import gc
import os
import resource
import signal
import time

from harness import namespaces
from harness.fleet import OK


def argument_parser(description):
    """Returns a parser with the arguments that Testbed needs."""
    parser = argparse.ArgumentParser(
        description=description, formatter_class=argparse.RawDescriptionHelpFormatter
    )
    parser.add_argument("output", type=empty_folder, help="a new directory for the results")
    parser.add_argument("--seed", type=int, default=1, help="the seed of the load")
    return parser


def empty_folder(path):
    if os.path.exists(path) and os.listdir(path):
        raise argparse.ArgumentTypeError(f"{path} is not empty")
    return os.path.abspath(path)


def raise_priority(nice=-10):
    """Keeps starts of containers from delaying this process, and those that it starts later."""
    for thread in os.listdir("/proc/self/task"):
        os.setpriority(os.PRIO_PROCESS, int(thread), nice)


class Testbed:
    """Restarts the script in private namespaces. With a high `cpu_weight`, other work on the
    machine does not look like overload."""

    def __init__(self, options, cpu_weight):
        namespaces.enter(cpu_weight)
        os.environ.update(GOMAXPROCS="1", GOGC="400")  # The Go programs then use less CPU time.
        most = resource.getrlimit(resource.RLIMIT_NOFILE)[1]
        resource.setrlimit(resource.RLIMIT_NOFILE, (most, most))
        self.options, self.output, self.logs = options, options.output, f"{options.output}/logs"
        os.makedirs(self.logs)
        self.longest_stall_s = 0
        self.run_regent = None  # Runs a command against the controller, once that has started.

    def log(self, line):
        with open(f"{self.output}/progress.log", "a", encoding="utf-8") as file:
            print(time.strftime("%T"), line, file=file)

    async def regent(self, *args):
        result = await asyncio.to_thread(self.run_regent, *args)
        assert result.code == OK, result
        return result.out

    async def log_load(self, interval_s):
        """Logs the use of the CPU and the clients' stalls, which show a busy machine."""
        while True:
            begin, cpu_s, stall_s = time.monotonic(), namespaces.cpu_time_s(), 0
            while (before := time.monotonic()) < begin + interval_s:
                await asyncio.sleep(0.1)
                stall_s = max(stall_s, time.monotonic() - before - 0.1)
            self.longest_stall_s = max(self.longest_stall_s, stall_s)
            cores = (namespaces.cpu_time_s() - cpu_s) / interval_s
            self.log(f"testbed  cores={cores:.2f} stall={stall_s:.2f}")
            gc.freeze()  # A collection that visits all recorded calls would stall the clients.

    async def run(self, coroutines, log_interval_s):
        """Runs the coroutines until all have ended, or until SIGTERM."""
        loop = asyncio.get_running_loop()
        loop.set_default_executor(concurrent.futures.ThreadPoolExecutor(4 + len(coroutines)))
        logger = asyncio.create_task(self.log_load(log_interval_s))
        tasks = asyncio.gather(*coroutines)
        loop.add_signal_handler(signal.SIGTERM, tasks.cancel)
        with contextlib.suppress(asyncio.CancelledError):
            await tasks
        logger.cancel()
