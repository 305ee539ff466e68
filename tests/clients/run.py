"""Drives a running cluster of three nodes with the clients that people use, and by hand where the very bytes matter.

Every function `test_…` of the modules below is a test and gets the cluster; a script for node reports its tests as lines `ok NAME` and `not ok NAME: WHY`.
A test uses keys of its own, so their order does not matter. `one_leader.py` and `password.py` have clusters of their own.

Needs QUARTET_BIN, and the packages that .ci/run installs. `python3 -m tests.clients.run WORD` runs the tests whose name contains WORD.
"""

import importlib
import os
import sys

from tests.lab import DevCluster, attempt, quartet_binary, run_suite

from .topology import settled

MODULES = ["wire_protocol", "with_options", "order", "documented_commands", "topology", "http_keys", "http_pages", "http_commands", "redis_cli", "redis_py", "redis_py_cluster", "levels", "server_commands", "scripts_and_transactions", "watches", "documents", "s3_backups", "eviction"]
SCRIPTS = ["ioredis_plain.js", "ioredis_cluster.js", "node_redis.js"]
SCRIPT_LIMIT_S = 60


def run_module(results, word, module_name, cluster):
    module = importlib.import_module(f".{module_name}", __package__)
    results.run_tests(vars(module), lambda test: test(cluster), word, f"{module_name}: ")


def run_script(results, word, script, cluster):
    if word in script:
        done = attempt("timeout", SCRIPT_LIMIT_S, "node", script, *(node["resp"] for node in cluster.nodes))
        print(f"{script}: {done.stderr[-4000:]}")
        results.relay(script, done.stdout.splitlines(), lambda: done.returncode)


def main(results):
    quartet_binary()
    os.chdir(os.path.dirname(os.path.abspath(__file__)))
    word = " ".join(sys.argv[1:])

    with results.case("the cluster starts and stops cleanly"), DevCluster() as cluster:
        # Planned leadership transfers follow the start.
        settled(cluster)
        for module in MODULES:
            run_module(results, word, module, cluster)
        for script in SCRIPTS:
            settled(cluster)
            run_script(results, word, script, cluster)
        run_module(results, word, "lost_majority", cluster)
        # It kills a node, so it comes last.
        run_module(results, word, "sentinel", cluster)

    with results.case("the cluster with one shard starts and stops cleanly"), DevCluster("--shards", 1) as cluster:
        run_module(results, word, "order", cluster)
        run_module(results, word, "one_leader", cluster)

    with results.case("the cluster with a password starts and stops cleanly"), DevCluster(QUARTET_REQUIREPASS="open sesame") as cluster:
        run_module(results, word, "password", cluster)


if __name__ == "__main__":
    run_suite(main)
