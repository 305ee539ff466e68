"""One run of the generator, one sync of the disk, and tables of figures."""

import json
import os
import subprocess
import tempfile
import time
from statistics import median

import stores


def table(head, rows):
    for cells in [head, ["---", *["--:"] * (len(head) - 1)], *rows]:
        print("| " + " | ".join(cell if isinstance(cell, str) else f"{cell:,.{0 if cell >= 20 else 2}f}" for cell in cells) + " |")
    print(flush=True)


def bench(options, store, words):
    command = [options.quartet, "bench", "--json", "--store", store.kind, "--at", store.addresses, *store.flags, *words.split()]
    begun, used_s = time.monotonic(), store.processor_s()
    found = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    processors = (store.processor_s() - used_s) / (time.monotonic() - begun)
    return {**next(iter(found["latencies"].values()), {}), "rate": found["ops_per_s"], "cpu_us": 1e6 * processors / max(found["ops_per_s"], 1)}


def sync_us():
    """The median time to write one block of a file that is there, and to sync it."""
    with tempfile.TemporaryFile(dir=stores.FOLDER, buffering=0) as file:
        file.write(bytes(200 * 4096))
        os.fsync(file.fileno())
        took = []
        for block in range(200):
            begun = time.perf_counter()
            os.pwrite(file.fileno(), b"x" * 4096, block * 4096)
            os.fdatasync(file.fileno())
            took.append(time.perf_counter() - begun)
    return 1e6 * median(took)
