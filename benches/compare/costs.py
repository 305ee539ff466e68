"""Resource use when idle and with many keys, and latency during background work."""

import re
import shutil
import time
from pathlib import Path

from tests.lab import encode

from . import stores
from .measuring import bench, pick, table

KEY_AND_VALUE_BYTES = 116


def idle(options):
    span_s, connections, shards = pick(options, (8, 10_000, 1024), (0.2, 30, 64))

    def sent_bytes():
        return int(Path("/sys/class/net/lo/statistics/tx_bytes").read_text())

    def row(name, store):
        time.sleep(2 * span_s)
        used_s, before = store.cpu_s(), sent_bytes()
        time.sleep(span_s)
        return [name, 100 * (store.cpu_s() - used_s) / span_s / 3, (sent_bytes() - before) / span_s / 3 / 1000]

    with stores.quartet(options.quartet) as store:
        rows = [row("32 shards", store)]
        clients = [stores.connect(store.ports[number % 3]) for number in range(connections)]
        rows.append(row(f"and {connections:,} connections", store))
        for client in clients:
            client.socket.sendall(encode(["BLPOP", "queue", 0]))
        rows.append(row("that all wait in `BLPOP`", store))
    for who, binary in {"Quartet": options.quartet, **options.before}.items():
        with stores.quartet(binary, shards=shards) as store:
            rows.append(row(f"{shards:,} shards, {who}", store))
    table(["each of three idle nodes", "% of a CPU", "kB/s sent"], rows)


def size(options):
    rows = []
    contestants = {"Quartet": lambda: stores.quartet(options.quartet), "Redis": stores.redis}
    contestants |= {"etcd": stores.etcd} if shutil.which("etcd") else {}
    for who, start in contestants.items():
        for keys in [options.keys // 10] + [options.keys] * (who != "etcd"):
            with start() as store:
                empty = store.resident_bytes()
                rates = [bench(options, store, f"--keys {keys} --load {load}")["rate"] for load in ("fill", "get --no-fill --for 3s", "put --no-fill --for 3s", "put --no-fill --for 20s")]
                node_bytes = (store.resident_bytes() - empty) / len(store.processes)
                took_s = None if who == "etcd" else restart_s(store, keys)
                restart = [took_s, took_s * 2**30 / (keys * KEY_AND_VALUE_BYTES)] if took_s else ["", ""]
                rows.append([who, keys, node_bytes / keys, *rates, *restart])
    table(["store", "keys", "bytes per key and node", "load, keys/s", "GET/s", "SET/s", "SET/s, the next 20 s", "restart, s", "s per GiB of keys and values"], rows)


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
        metrics = "".join(stores.http_get(f"127.0.0.1:{port + 1}", "/metrics") for port in [*store.ports, stores.node_port(3)])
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
        client, due_ms = stores.connect(store.ports[0]), int(1000 * time.time()) + pick(options, 12_000, 2_200)
        for first in range(0, pick(options, 100_000, 1000), 1000):
            client.run(*(["SET", f"brief{number}", "v", "PXAT", due_ms] for number in range(first, first + 1000)))
        time.sleep(max(0, due_ms / 1000 - time.time() - 2))
        rows.append(row("keys that expire at once", store, counts(store)))
        before = counts(store)
        with stores.add_node(store.data_dir, options.quartet, stores.node_port(3), [f"--join=127.0.0.1:{store.ports[0] + 2}"]):
            rows.append(row("a fourth node joins", store, before))
    table(["3,000 SET/s during", "snapshots", "expired", "replicas moved", "p50 ms", "p99 ms", "p99.9 ms"], rows)
