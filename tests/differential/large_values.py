"""Compares scripts and transactions on large collections with Redis, on five nodes with two workers.

    QUARTET_BIN=target/release/quartet python3 -m tests.differential.large_values

Every reply must be equal, and no small operation may move many bytes between the nodes.
"""

import argparse
import os
import random
import urllib.request
from collections.abc import Iterator, Sequence

from tests.lab import Argv, Connection, Reply, Results, run_suite, show, words

from . import servers

NODES = 5
# Of this many keys of each type, some are not on the node that runs cross-shard scripts.
COPIES = 4
MAX_BYTES = 60_000
MAX_BYTES_OF_MANY_KEYS = 200_000
COUNTERS = ("quartet_sequencer_copied_bytes_total", "quartet_sequencer_shipped_bytes_total")

# In a command, L, Z, H and S stand for large collections, and `#` for a number.
FILLS = {"L": ("RPUSH", "job-#"), "Z": ("ZADD", "# m#"), "H": ("HSET", "f# #"), "S": ("SADD", "m#")}
# They also make any copy of their key stale.
DIRECT_WRITES = {"L": "LPUSH L new#", "Z": "ZADD Z #.5 new#", "H": "HSET H new# #", "S": "SADD S new#"}
OPERATIONS = (
    *("RPOP L", "LPOP L 3", "LMOVE L L LEFT RIGHT", "RPOPLPUSH L done", "LINDEX L #", "LLEN L", "LMPOP 2 none L LEFT"),
    *("ZPOPMIN Z", "ZSCORE Z m#", "ZRANGESTORE top Z 0 9", "ZRANGE top 0 -1", "ZMPOP 2 none Z MAX", "ZRANK Z m#"),
    *("HGET H f#", "HINCRBY H f# 1", "HDEL H f#", "HLEN H", "EXISTS H L none", "LPOP H", "SETNX Z x"),
    *("SINTERCARD 2 S pair", "SINTERSTORE both S pair", "SMOVE S moved m#", "SISMEMBER S m#", "SCARD moved"),
)
EACH_LINE = """
local replies = {}
for at, line in ipairs(ARGV) do
  local command = {}
  for word in string.gmatch(line, '%S+') do command[#command + 1] = word end
  local reply = redis.pcall(unpack(command))
  replies[at] = type(reply) == 'table' and reply.err and string.match(reply.err, '%u+') or reply
end
return replies"""
CART = """
local sum = 0
for _, id in ipairs(redis.call('LRANGE', KEYS[1], 0, -1)) do sum = sum + redis.call('GET', 'price:' .. id) end
return sum"""
SEARCH = "local n = 0 while redis.call('LINDEX', ARGV[1], n) ~= 'end' do n = n + 1 end return n"


class Comparison:
    """Sends commands to both systems, and counts the checks."""

    def __init__(self, results: Results, running: servers.Servers) -> None:
        self.running, self.redis = running, Connection(running.redis)
        self.nodes = [Connection(address) for address in running.standalone]
        self.results = results
        self.most_bytes = 0

    def moved_bytes(self) -> int:
        total = 0.0
        for host, port in self.running.http:
            with urllib.request.urlopen(f"http://{host}:{port}/metrics") as page:
                total += sum(float(line.split()[1]) for line in page.read().decode().splitlines() if line.startswith(COUNTERS))
        return int(total)

    def compare(self, commands: Sequence[Argv], node: int = 0) -> None:
        expected, actual = self.redis.pipeline(commands), self.nodes[node].pipeline(commands)
        self.results.check(actual == expected, f"{shown(commands)}: Redis {shown(expected)}, Quartet {shown(actual)}")

    def compare_within(self, max_bytes: int, commands: Sequence[Argv], node: int = 0) -> None:
        before = self.moved_bytes()
        self.compare(commands, node)
        moved = self.moved_bytes() - before
        self.most_bytes = max(self.most_bytes, moved)
        self.results.check(moved <= max_bytes, f"{shown(commands)} moved {moved} bytes")


def shown(items: Sequence[Argv] | Sequence[Reply]) -> str:
    return "; ".join(str(item) if isinstance(item, Reply) else show(item) for item in items)[-450:]


def fills(elements: int) -> Iterator[Argv]:
    for kind, (command, element) in FILLS.items():
        for copy in range(COPIES):
            for first in range(0, elements, 2_000):
                numbers = range(first, min(elements, first + 2_000))
                yield words(command, f"{kind}{copy}", *(word for at in numbers for word in element.replace("#", str(at)).split()))


def random_program(draw: random.Random, comparison: Comparison, elements: int) -> None:
    def instance(line: str) -> list[str]:
        named = (f"{word}{draw.randrange(COPIES)}" if word in FILLS else word for word in line.split())
        return [word.replace("#", str(draw.randrange(elements))) for word in named]

    lines = [instance(draw.choice(OPERATIONS)) for _ in range(draw.randint(1, 4))]
    for key in sorted({word for line in lines for word in line[1:] if word[0] in FILLS and word[1:].isdigit()}):
        command, _, *rest = instance(DIRECT_WRITES[key[0]])
        comparison.compare([words(command, key, *rest)], draw.randrange(NODES))
    if draw.random() < 0.5:
        commands = [words("MULTI"), *(words(*line) for line in lines), words("INCR", "count"), words("EXEC")]
    else:
        keys = ["a", "b", *(line[1] for line in lines)][: draw.choice((0, 1, 6))]
        commands = [words("EVAL", EACH_LINE, len(keys), *keys, *(" ".join(line) for line in lines))]
    comparison.compare_within(MAX_BYTES, commands, draw.randrange(NODES))


def dependent_reads(comparison: Comparison) -> None:
    for copy in range(COPIES):
        ids = [f"{copy}-{number}" for number in range(40)]
        comparison.compare([words("RPUSH", f"cart{copy}", *ids), *(words("SET", f"price:{id}", 7) for id in ids)])
        comparison.compare_within(MAX_BYTES_OF_MANY_KEYS, [words("EVAL", CART, 1, f"cart{copy}")])
        comparison.compare([words("RPUSH", f"events{copy}", 1, 2, 3, "end")])
        comparison.compare_within(MAX_BYTES, [words("EVAL", SEARCH, 2, "a", "b", f"events{copy}")])
    comparison.compare_within(MAX_BYTES_OF_MANY_KEYS, [words("EVAL", "return #redis.call('SCAN', 0, 'COUNT', 10)", 0)])
    comparison.compare_within(MAX_BYTES, [words("EVAL", "return redis.call('DBSIZE')", 0)])


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("--seed", type=int, default=random.randrange(10**9), help="default: a fresh one")
    parser.add_argument("--elements", type=int, default=200_000, help="the size of each collection (default: 200000)")
    parser.add_argument("--programs", type=int, default=500, help="the number of scripts and transactions (default: 500)")
    options = servers.parse_options(parser)
    os.environ["QUARTET_CORES"] = "2"
    print(f"seed {options.seed}", flush=True)
    with servers.start(options.redis, NODES) as running:
        comparison, draw = Comparison(results, running), random.Random(options.seed)
        for command in (*fills(options.elements), words("SADD", "pair", "m7", "absent")):
            comparison.compare([command])
        dependent_reads(comparison)
        for _ in range(options.programs):
            random_program(draw, comparison, options.elements)
    print(f"the largest request moved {comparison.most_bytes} bytes")


if __name__ == "__main__":
    run_suite(main)
