"""Runs `quartet bench`, measures fsync latency, and prints Markdown tables."""

import json
import os
import re
import subprocess
import tempfile
import time
from itertools import chain
from statistics import median

from . import stores
from .cpu_time import CpuReading


def table(head, rows):
    """Prints each row as soon as `rows` yields it."""
    for cells in chain([head, ["---", *["--:"] * (len(head) - 1)]], rows):
        print("| " + " | ".join(cell if isinstance(cell, str) else f"{cell:,.{0 if cell >= 20 else 2}f}" for cell in cells) + " |", flush=True)
    print(flush=True)


def median_and_range(ratios):
    return f"{median(ratios):.2f} ({min(ratios):.2f} to {max(ratios):.2f})"


def pick(options, full, quick):
    return quick if options.quick else full


def bench_command(options, store, words):
    """The command line of `quartet bench`. `words` may start with a scenario."""
    kind = [] if store.kind == "quartet" else ["--store", store.kind]
    return [options.quartet, "bench", *words.split(), "--json", *kind, "--at", store.addresses, *store.flags]


def report(command):
    """Runs `quartet bench` and returns its JSON. Rejected and lost writes (exit 3 and 6) are results, not failures."""
    done = subprocess.run(command, stdout=subprocess.PIPE, check=False)
    if done.returncode not in (0, 3, 6) or not done.stdout:
        raise SystemExit(f"exit code {done.returncode}: {' '.join(command)}")
    return json.loads(done.stdout)


def bench(options, store, words):
    """One throughput run, which must have no errors. --quick limits it to 200 ms and 1,000 keys."""
    if options.quick:
        words = re.sub(r"--for \d+s", "--for 200ms", re.sub(r"--keys \d{4,}", "--keys 1000", words))
    command = bench_command(options, store, words)
    begun = time.monotonic()
    before = CpuReading(store.processes)
    found = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    cpu_us = before.until_now().scaled(1 / (time.monotonic() - begun)).us_per(found["ops_per_s"])
    return {**next(iter(found["latencies"].values()), {}), "rate": found["ops_per_s"], "cpu_us": cpu_us.total, "busiest_us": cpu_us.busiest}


def sync_us():
    """The median time to overwrite and fsync one block of a file."""
    with tempfile.TemporaryFile(dir=stores.DATA_ROOT, buffering=0) as file:
        file.write(bytes(200 * 4096))
        os.fsync(file.fileno())
        took = []
        for block in range(200):
            begun = time.perf_counter()
            os.pwrite(file.fileno(), b"x" * 4096, block * 4096)
            os.fdatasync(file.fileno())
            took.append(time.perf_counter() - begun)
    return 1e6 * median(took)
