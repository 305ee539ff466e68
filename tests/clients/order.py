"""The commands of a connection take effect in order, whatever the shards of their keys."""

import json
import random
import time
from collections import defaultdict
from concurrent.futures import ThreadPoolExecutor
from graphlib import TopologicalSorter
from itertools import pairwise
from urllib.request import urlopen

from tests.lab import Connection, Simple, encode, wait_for

from .expect import same

PIPELINES = 150
CONNECTIONS = 6
KEYS = 5


def exchange(wire, commands):
    wire.socket.sendall(encode(*commands))
    return [wire.read().value() for _ in commands]


def connect(address):
    wire = Connection(address)
    wire.require("CONSISTENCY", "linearizable", "DEADLINE", "60000")
    return wire


def random_pipelines(address, name, prefix):
    """Returns each operation as its key, the count in its reply, and whether it is a read."""
    draw, operations = random.Random(name), []
    with connect(address) as wire:
        for _ in range(PIPELINES):
            share_of_writes, has_ids = draw.choice([0, 0, 0.5, 1]), draw.random() < 0.3
            steps = [(f"{prefix}:{draw.randrange(KEYS)}", draw.random() >= share_of_writes) for _ in range(draw.randint(2, 12))]
            commands = []
            for number, (key, is_read) in enumerate(steps, len(operations) + 1):
                options = ["WITH", key, "linearizable", "DEADLINE", 60000, "ID", f"{prefix}-{name}:{number}", "DO"]
                commands.append(["GET", key] if is_read else [*(options if has_ids else []), "INCR", key])
            for (key, is_read), reply in zip(steps, exchange(wire, commands), strict=True):
                operations.append((key, int(reply or 0), is_read))
    return operations


def test_one_order_explains_random_pipelines(cluster):
    prefix = f"order:{time.monotonic_ns()}"
    with ThreadPoolExecutor(CONNECTIONS) as pool:
        connections = list(pool.map(lambda name: random_pipelines(cluster.resp(name % 3), name, prefix), range(CONNECTIONS)))
    earlier = defaultdict(list)
    for name, operations in enumerate(connections):
        vertices = [(name, index) if is_read else (key, count) for index, (key, count, is_read) in enumerate(operations)]
        for first, second in pairwise(vertices):
            earlier[second].append(first)
        for vertex, (key, count, is_read) in zip(vertices, operations, strict=True):
            earlier[key, count + 1].append(vertex)
            if is_read:
                earlier[vertex].append((key, count))
    writes = [(key, count) for operations in connections for key, count, is_read in operations if not is_read]
    same(len(set(writes)), len(writes))
    # It raises an error with the cycle, if there is one.
    TopologicalSorter(earlier).prepare()


def test_two_pipelines_do_not_both_miss_the_write_of_the_other(cluster):
    with connect(cluster.resp(0)) as first, connect(cluster.resp(1)) as second:
        for number in range(100):
            x, y = f"order:x{number}", f"order:y{number}"
            first.socket.sendall(encode(["SET", x, 1], ["GET", y]))
            second.socket.sendall(encode(["SET", y, 1], ["GET", x]))
            same(b"1" in [wire.read().value() for wire in (first, first, second, second)], True)


def test_a_pipeline_runs_whole_although_its_client_closes_at_once(cluster):
    keys = [f"order:closed:{number}" for number in range(300)]
    with Connection(cluster.resp(0)) as wire:
        wire.socket.sendall(encode(*(["SET", key, 1] for key in keys)))
    with connect(cluster.resp(1)) as wire:
        wait_for("all writes to take effect", lambda: wire.do("EXISTS", *keys) == len(keys))


def test_a_connection_or_the_cluster_gives_up_the_order_across_slots(cluster):
    keys = [f"order:bulk:{number}" for number in range(200)]

    def batches():
        pages = (urlopen(f"http://{node['http']}/metrics").read().decode() for node in cluster.nodes)
        return sum(float(line.split()[1]) for page in pages for line in page.splitlines() if line.startswith("quartet_sequencer_batches_total"))

    def joins_batches(wire):
        before = batches()
        same(set(exchange(wire, [["SET", key, 1] for key in keys])), {Simple("OK")})
        return batches() > before

    with connect(cluster.resp(0)) as wire, connect(cluster.resp(1)) as second:
        has_shards = len({json.loads(wire.do("QUARTET", "WHERE", key))["shard"] for key in keys}) > 1
        same(joins_batches(wire), has_shards)
        wire.require("CLIENT", "ORDER", "SLOT")
        same(joins_batches(wire), False)
        wire.require("CONFIG", "SET", "cluster-pipeline-order", "slot")
        try:
            same(joins_batches(second), False)
            second.require("CLIENT", "ORDER", "ALL")
            same(joins_batches(second), has_shards)
        finally:
            wire.require("CONFIG", "SET", "cluster-pipeline-order", "all")
