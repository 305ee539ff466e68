"""Measures Quartet next to Redis and etcd, and prints tables of docs/benchmarks.md.

The contestants take turns, each time with fresh data. A figure is the median of the runs, and a ratio the median of the ratios within a run.
"""

import argparse
import datetime
import json
import os
import platform
import resource
import shutil
import subprocess
import sys
import time
from collections import defaultdict
from pathlib import Path
from statistics import median

import applications
import stores

# The name, the arguments of `quartet bench`, and for loads that only Quartet has, the one of the others that stands next to it.
LOADS = [
    ("SET, 1", "put -c 1", None),
    ("SET, 64", "put", None),
    ("SET, 256", "put -c 256", None),
    ("SET, 64, 16 ahead", "put --pipeline 16", None),
    ("GET, 64", "get", None),
    ("GET, 64, follows slots", "get --follow-slots", "GET, 64"),
    ("GET, 64, eventual", "get --consistency eventual", "GET, 64"),
    ("GET, 64, 16 ahead", "get --pipeline 16", None),
    ("GET, 64, 16 ahead, follows slots", "get --pipeline 16 --follow-slots", "GET, 64, 16 ahead"),
    ("SET, 64, eventual", "put --consistency eventual", "SET, 64"),
]


def table(head, rows):
    for cells in [head, ["---", *["--:"] * (len(head) - 1)], *rows]:
        print("| " + " | ".join(cell if isinstance(cell, str) else f"{cell:,.{0 if cell >= 20 else 2}f}" for cell in cells) + " |")
    print(flush=True)


def bench(options, store, words):
    command = [options.quartet, "bench", "--json", "--store", store.kind, "--at", store.addresses, *words.split()]
    begun, used_s = time.monotonic(), store.processor_s()
    found = json.loads(subprocess.run(command, stdout=subprocess.PIPE, check=True).stdout)
    processors = (store.processor_s() - used_s) / (time.monotonic() - begun)
    return {**next(iter(found["latencies"].values()), {}), "rate": found["ops_per_s"], "cpu_us": 1e6 * processors / max(found["ops_per_s"], 1)}


def speed(options):
    contestants = {"Quartet": lambda: stores.quartet(options.quartet), "Redis": stores.redis}
    contestants |= {"etcd": stores.etcd} if shutil.which("etcd") else {}
    contestants |= {"before": lambda: stores.quartet(options.before)} if options.before else {}
    runs = defaultdict(list)
    for run in range(options.runs):
        for who, start in contestants.items():
            print(f"run {run + 1} of {options.runs}: {who}", file=sys.stderr)
            with start() as store:
                keys = f"--keys {10_000 if who == 'etcd' else 100_000}"
                bench(options, store, f"{keys} --for 10ms")
                for name, words, like in LOADS:
                    is_like = like and store.kind != "quartet"
                    runs[who, name].append(runs[who, like][-1] if is_like else bench(options, store, f"{keys} --no-fill --for {options.span} --load {words}"))
    others = list(contestants)[1:]

    def row(name):
        ours = runs["Quartet", name]
        ratios = [median(one["rate"] / other["rate"] for one, other in zip(ours, runs[who, name], strict=True)) for who in others]
        own = [median(one[figure] for one in ours) for figure in ("rate", "p50_us", "p99_us")]
        return [name, *own, *ratios, *(median(one["cpu_us"] for one in runs[who, name]) for who in contestants)]

    head = ["load, connections", "ops/s", "p50 µs", "p99 µs", *(f"× {who}" for who in others), *(f"CPU µs, {who}" for who in contestants)]
    table(head, [row(name) for name, *_ in LOADS])


def transactions(options):
    runs = defaultdict(lambda: ([], []))
    for _ in range(options.runs):
        for who, start in enumerate([lambda: stores.quartet(options.quartet), lambda: stores.redis(replicas=2)]):
            with start() as store:
                found = applications.latencies_ms(store) | {"1,000 workers in `BLPOP` at one queue, jobs/s": applications.jobs_a_second(store)}
                victim = leader(store, "killed") if store.kind == "quartet" else 0
                others = [store.ports[0] + node for node in range(3) if node != victim]
                found["jobs lost or doubled by `kill -9` of the queue's leader"] = applications.after_a_kill(store, victim, others)
            for name, figure in found.items():
                runs[name][who].append(figure)
    table(["", "Quartet", "Redis with two replicas"], [[name, *map(sum if "lost" in name else median, both)] for name, both in runs.items()])


def leader(store, key):
    client = applications.Client(store.ports[0])
    node = json.loads(client.do(["QUARTET", "WHERE", key]))["leader"]
    (address,) = [one["resp"] for one in json.loads(client.do(["QUARTET", "STATUS"]))["nodes"] if one["id"] == node]
    return store.addresses.split(",").index(address)


def idle(options):
    def sent_bytes():
        return int(Path("/sys/class/net/lo/statistics/tx_bytes").read_text())

    def row(name, store):
        time.sleep(2)
        used_s, before = store.processor_s(), sent_bytes()
        time.sleep(4)
        return [name, 100 * (store.processor_s() - used_s) / 4 / 3, (sent_bytes() - before) / 4 / 3 / 1000]

    with stores.quartet(options.quartet) as store:
        rows = [row("32 shards", store)]
        clients = [applications.Client(store.ports[number % 3]) for number in range(10_000)]
        rows.append(row("and 10,000 connections", store))
        for client in clients:
            client.socket.sendall(applications.encoded("BLPOP", "queue", 0))
        rows.append(row("that all wait in `BLPOP`", store))
    with stores.quartet(options.quartet, shards=1024) as store:
        rows.append(row("1,024 shards", store))
    table(["each of three idle nodes", "% of a processor", "kB/s sent"], rows)


def size(options):
    rows = []
    for who, start in [("Quartet", lambda: stores.quartet(options.quartet)), ("Redis", stores.redis)]:
        for keys in (options.keys // 10, options.keys):
            with start() as store:
                empty = store.resident_bytes()
                rates = [bench(options, store, f"--keys {keys} --for 3s --load {load}")["rate"] for load in ("get", "put --no-fill")]
                rows.append([who, keys, (store.resident_bytes() - empty) / keys / len(store.processes), *rates])
    table(["store", "keys", "bytes a key and node", "GET/s", "SET/s"], rows)


def main():
    questions = {question.__name__: question for question in (speed, transactions, idle, size)}
    parser = argparse.ArgumentParser(prog="python3 benches/compare", description=__doc__)
    parser.add_argument("questions", nargs="+", choices=questions)
    parser.add_argument("--quartet", default="target/release/quartet", type=os.path.abspath, help="the binary")
    parser.add_argument("--before", type=os.path.abspath, help="another build, as one more contestant of `speed`")
    parser.add_argument("--runs", default=5, type=int)
    parser.add_argument("--span", default="1s", help="how long each load of `speed` counts")
    parser.add_argument("--keys", default=10_000_000, type=int, help="the larger store of `size`")
    options = parser.parse_args()
    for program in (options.quartet, "redis-server", "redis-cli", "curl"):
        if not shutil.which(program):
            parser.error(f"{program} is missing: see docs/benchmarks.md")
    resource.setrlimit(resource.RLIMIT_NOFILE, [resource.getrlimit(resource.RLIMIT_NOFILE)[1]] * 2)
    print(f"{datetime.date.today()}, {os.cpu_count()} processors, {platform.platform()}, load average before: {os.getloadavg()[0]:.2f}\n")
    for question in options.questions:
        questions[question](options)


main()
