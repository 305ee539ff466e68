"""Compares the values that CONFIG SET accepts, and its errors, with Redis.

    QUARTET_BIN=target/debug/quartet python3 tests/differential/config_values.py
"""

import argparse
import signal
import sys
from contextlib import closing

import run
import servers
from resp import Connection, show, words

# These describe the node or belong to the cluster, and have rules of their own.
OWN_RULES = {
    *"acl-pubsub-default appendfsync appendonly bind cluster-enabled cluster-node-scope databases maxclients port requirepass".split(),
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


def check(redis: Connection, quartet: Connection) -> tuple[int, int]:
    """Returns the numbers of equal and of different replies."""
    passed = failed = 0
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
            if expected == found or b"Jemalloc" in expected.data:
                passed += 1
            else:
                failed += 1
                print(f"FAILED {show(request)}\n  Redis:   {expected}\n  Quartet: {found}")
    return passed, failed


def main() -> int:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    options = run.parse_with_server_options(parser)
    # Unwind on SIGTERM too, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    with servers.start(options.redis, options.quartet, 1, options.ports) as running:
        with closing(Connection(running.redis)) as redis, closing(Connection(running.nodes[0])) as quartet:
            passed, failed = check(redis, quartet)
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0 or passed == 0)


if __name__ == "__main__":
    sys.exit(main())
