#!/usr/bin/env python3
"""Runs the commands of the differential test on a cluster of the previous release and QUARTET_BIN.

The replicas of both releases compare the digests of their states, which cover values, versions and stored replies.
No node may report a difference. A third of the commands run in transactions, whose reads are stored too.
"""

import argparse
import os
import sys
import tempfile
import time
from contextlib import ExitStack
from pathlib import Path
from random import Random

sys.path.extend(str(Path(__file__).resolve().parent.parent / name) for name in ("differential", "clients"))

from generator import Generator
from nodes import Node, build_release
from proxy import Recorder
from resp import Argv, Connection, words
from run import PREVIOUS_PROTOCOL, PREVIOUS_RELEASE, STATE_DIFFERS, wait_until, wait_until_ready
from templates import FAMILIES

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


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--old", type=Path, help=f"default: a build of commit {PREVIOUS_RELEASE}")
    parser.add_argument("--seeds", type=int, default=60)
    parser.add_argument("--port", type=int, default=11_500, help="the first of four ports per node")
    options = parser.parse_args()
    new, old = Path(os.environ["QUARTET_BIN"]).resolve(), (options.old or build_release(PREVIOUS_RELEASE)).resolve()
    with ExitStack() as stack:
        directory = Path(stack.enter_context(tempfile.TemporaryDirectory(prefix="quartet-mixed-")))
        nodes, recorder, sent = [], Recorder(), 0
        for index, binary in enumerate((old, new, new)):
            nodes.append(Node(index, 3, options.port, directory, binary))
            stack.callback(nodes[-1].kill)
            recorder.forward(nodes[-1].proxy_address, nodes[-1].peer_address)
        wait_until_ready(nodes)
        wait_until("the previous release's protocol", lambda: all(it.status()["protocol"] == PREVIOUS_PROTOCOL for it in nodes))
        for seed in range(options.seeds):
            connection = Connection(nodes[seed % 3].address)
            sent += len(connection.pipeline(commands_of(seed)))
            connection.close()
            # Later commands delete values, so the digests must be compared in between.
            time.sleep(COMPARISON_S if seed % 5 == 4 else 0)
        time.sleep(COMPARISON_S)
        wait_until_ready(nodes)
        reports = [line for node in nodes for line in node.log.read_text().splitlines() if STATE_DIFFERS in line]
    print(f"{sent} commands", *(f"not ok {line}" for line in reports[:10]), sep="\n")
    print(f"{int(not reports)} passed, {int(bool(reports))} failed, 0 skipped")
    return int(bool(reports))


if __name__ == "__main__":
    sys.exit(main())
