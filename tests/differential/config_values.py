"""Compares the values that CONFIG SET accepts, and its errors, with Redis.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.config_values
"""

import argparse

from tests.lab import Connection, Results, run_suite, show, words

from . import servers

# These describe the node or belong to the cluster, and have rules of their own.
OWN_RULES = {
    *"acl-pubsub-default appendfsync appendonly bind cluster-enabled cluster-node-scope cluster-pipeline-order databases maxclients port requirepass".split(),
    *"cluster-name maxmemory maxmemory-databases maxmemory-policy maxmemory-prefixes notify-keyspace-events script-budget".split(),
}
VALUES = [
    *"banana yes NO clients warning -2 -1 0 1 10 11 64 65 100 101 +1 01 1.5 1048575 1048576".split(),
    *"2147483647 2147483648 -2147483648 -2147483649 1k 2MB 1gb 1tb -1mb 50% 101% -1% % nan".split(),
    *("900 1", "0 1", "900 -1", "900 x", "900 1 300", "50 99.9"),
    *("pubsub 1mb 1mb 5", "replica 0 0 0 pubsub 0 0 0", "master 0 0 0", "pubsub x 0 0", "pubsub 0 0 -1", "pubsub 0 0"),
]
# Redis reads an empty size as 0, so only these get an empty value.
LISTS = ("save", "latency-tracking-info-percentiles", "client-output-buffer-limit")


def check(results: Results, redis: Connection, quartet: Connection) -> None:
    redis.require("CLIENT", "NO-EVICT", "ON")
    for parameter, initial in quartet.require("CONFIG", "GET", "*").pairs():
        name = parameter.data.decode()
        if name in OWN_RULES:
            continue
        reset = words("CONFIG", "SET", name, initial.data)
        requests = [words("CONFIG", "SET", name, value) for value in VALUES + [""] * (name in LISTS)]
        requests += [(*reset, *reset[2:]), reset]
        for request, expected, found in zip(requests, redis.pipeline(requests), quartet.pipeline(requests), strict=True):
            # Whether Redis can defragment depends on its allocator.
            results.check(expected == found or b"Jemalloc" in expected.data, f"{show(request)}\n  Redis:   {expected}\n  Quartet: {found}")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    options = servers.parse_options(parser)
    with servers.start(options.redis, 1) as running:
        with Connection(running.redis) as redis, Connection(running.nodes[0]) as quartet:
            check(results, redis, quartet)


if __name__ == "__main__":
    run_suite(main)
