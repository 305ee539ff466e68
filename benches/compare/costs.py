"""Costs that must not grow: at rest, with many keys, beside background work, and after a kill."""

import re
import sys
import time
from collections import defaultdict
from pathlib import Path
from statistics import median

import applications
import stores
from measuring import bench, table

KEY_AND_VALUE_BYTES = 116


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
                rates = [bench(options, store, f"--keys {keys} --load {load}")["rate"] for load in ("get --for 3s", "put --no-fill --for 3s", "put --no-fill --for 20s")]
                node_bytes = (store.resident_bytes() - empty) / len(store.processes)
                took_s = restart_s(store, keys)
                rows.append([who, keys, node_bytes / keys, *rates, took_s, took_s * 2**30 / (keys * KEY_AND_VALUE_BYTES)])
    table(["store", "keys", "bytes a key and node", "GET/s", "SET/s", "SET/s, the next 20 s", "restart, s", "s a GiB of keys and values"], rows)


def restart_s(store, keys):
    """From `kill -9` of the first node until it has all keys again."""

    def has_all():
        return f"keys={keys}," in stores.says("redis-cli", "-p", store.ports[0], "info", "keyspace")

    store.restart(0)
    begun = time.monotonic()
    stores.until("the node", has_all)
    return time.monotonic() - begun


def background(options):
    """Writes at a fixed rate, so that a pause counts for every request that falls into it."""

    def counts(store):
        metrics = "".join(stores.says("curl", "-s", "--noproxy", "*", f"http://127.0.0.1:{port + 100}/metrics") for port in [*store.ports, 17404])
        info = "".join(stores.says("redis-cli", "-p", port, "info", "stats") for port in store.ports)
        names = ("snapshots_written_total", "expired_keys", "snapshots_installed_total")
        return [sum(map(int, re.findall(rf"{name}[ :](\d+)", metrics + info))) for name in names]

    def row(name, store, before):
        found = bench(options, store, "--no-fill --keys 200000 --load put --rate 3000 --for 8s")
        done = [f"{now - then:,}" for now, then in zip(counts(store), before, strict=True)]
        return [name, *done, *(found[figure] / 1000 for figure in ("p50_us", "p99_us", "p99.9_us"))]

    with stores.quartet(options.quartet) as store:
        bench(options, store, "--keys 200000 --for 10ms")
        rows = [row("the end of loading", store, counts(store))]
        large = f"bench --at {store.addresses} --no-fill --keys 200 --load put --value-size 60000 --rate 100 --for 20s"
        with stores.running("", [], [(options.quartet, large)]):
            rows.append(row("6 MB/s of large values", store, counts(store)))
        client, due_ms = applications.Client(store.ports[0]), int(1000 * time.time()) + 12_000
        for first in range(0, 100_000, 1000):
            client.do(*(["SET", f"brief{number}", "v", "PXAT", due_ms] for number in range(first, first + 1000)))
        time.sleep(max(0, due_ms / 1000 - time.time() - 2))
        rows.append(row("keys that expire at once", store, counts(store)))
        before = counts(store)
        with stores.running("", [], [(options.quartet, stores.start(17404, "--join 127.0.0.1:17601"))]):
            rows.append(row("a fourth node joins", store, before))
    table(["3,000 SET/s beside", "snapshots", "expired", "replicas moved", "p50 ms", "p99 ms", "p99.9 ms"], rows)


def failover(options):
    """From `kill -9` of the node that leads most until another has acknowledged a write to every shard."""
    took, writes = defaultdict(list), [["SET", f"key{number}", "v"] for number in range(256)]
    for run in range(2 * options.runs):
        for who, binary in {"Quartet": options.quartet, **options.before}.items():
            print(f"kill {run + 1}: {who}", file=sys.stderr)
            with stores.quartet(binary) as store:
                nodes = stores.status(binary, store)["nodes"]
                victim = store.addresses.split(",").index(max(nodes, key=lambda node: node["leads"])["resp"])
                client = applications.Client(store.ports[victim - 1])
                client.do(*writes)
                time.sleep(0.5 + run % 10 / 100)  # at each phase of the announcements
                store.processes[victim].kill()
                begun = time.monotonic()
                client.do(*writes)
                took[who].append(1000 * (time.monotonic() - begun))
    table(["after `kill -9`", "median ms", "shortest", "longest"], [[who, median(times), min(times), max(times)] for who, times in took.items()])
