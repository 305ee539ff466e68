"""Runs the commands of the differential test on a cluster of the previous release and QUARTET_BIN.

The replicas of both releases compare the digests of their states, which cover values, versions and stored replies.
No node may report a difference. A third of the commands run in transactions, whose reads are stored too.
"""

import argparse
import time
from contextlib import ExitStack
from random import Random

from tests.differential.generator import Generator
from tests.differential.templates import FAMILIES
from tests.lab import Argv, Results, run_suite, words

from .nodes import STATE_DIFFERS, ProxiedCluster, parse_options

COMMANDS_PER_SEED = 400
# A replica sends the digest of an idle shard after two rounds of a second.
COMPARISON_S = 4
# Values of the sizes at which the layout in memory changes.
LARGE = [
    words("SET", "{t}str0", "x" * 5000),
    words("SETBIT", "{t}bits0", 100_000, 1),
    words("HSET", "{t}hash0", *(word for number in range(600) for word in (f"e{number}", "v" * (number % 300)))),
    words("SADD", "{t}set0", *(f"e{number}" for number in range(600))),
    words("ZADD", "{t}zset0", *(word for number in range(600) for word in (number % 7, f"e{number}"))),
    words("RPUSH", "{t}list0", *(f"e{number}" * 9 for number in range(600))),
]


def commands_of(seed: int) -> list[Argv]:
    random = Random(seed)
    generator, commands = Generator(random, list(FAMILIES)), [words("SELECT", seed % 4 // 3), *LARGE * (seed % 2)]
    while len(commands) < COMMANDS_PER_SEED:
        generator.arguments.tagged = random.random() < 0.7
        some = [command.argv for command in generator.commands(5) if not command.has("BLOCK")]
        commands += [words("MULTI"), *some, words("EXEC")] if random.random() < 0.3 else some
    return commands


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=60)
    options = parse_options(parser)
    with ExitStack() as stack:
        cluster, sent = ProxiedCluster(stack, [options.old, options.new, options.new]), 0
        for seed in range(options.seeds):
            with cluster.nodes[seed % 3].connect() as connection:
                sent += len(connection.pipeline(commands_of(seed)))
            # Later commands delete values, so the digests must be compared in between.
            time.sleep(COMPARISON_S if seed % 5 == 4 else 0)
        time.sleep(COMPARISON_S)
        cluster.wait_until_ready()
        reports = [line for node in cluster.nodes for line in node.log.read_text().splitlines() if STATE_DIFFERS in line]
    results.record(f"{sent} commands", not reports, "\n".join(reports[:10]))


if __name__ == "__main__":
    run_suite(main)
