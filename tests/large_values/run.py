"""Checks that values of up to 64 MiB work for a real program, and do not hurt other clients.

    python3 -m tests.large_values.run [PART_OF_A_NAME]

The slow links need root, and the compiler cache needs `ccache` and `cc`.

Use a release build. Beside the largest values on links of 100 Mbit/s, other clients may wait at
most 250 ms.
"""

import random
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import ExitStack, contextmanager
from functools import partial
from itertools import count
from pathlib import Path

from tests.lab import MIB, Cluster, Connection, Error, Network, Node, Results, encode, expect, output, repeating
from tests.lab import run_suite, start_cluster, stdout_of, wait_for

LARGEST_BYTES = 64 * MIB
LONGEST_WAIT_S = 0.25
WRITERS = 100
LIMIT_BYTES = 1024 * MIB
# The formula of docs/operations/sizing.md.
PROCESS_BYTES = 1.25 * LIMIT_BYTES + 128 * MIB


def incompressible(size: int) -> bytes:
    return random.Random(size).randbytes(size)


def test_ccache_stores_and_finds_an_object_while_a_node_is_killed() -> None:
    with start_cluster(["", "", ""], on_disk=True) as cluster:
        directory = cluster.directory
        (directory / "table.bin").write_bytes(incompressible(30 * MIB))
        (directory / "table.h").write_text(f'__asm__(".data\\n.inc" "bin \\"{directory}/table.bin\\"");\n')
        source = directory / "table.c"
        source.write_text('#include "table.h"\n')

        def compile_at(node: Node, name: str) -> tuple[bytes, dict[str, int]]:
            """Each call has an empty local cache, as on another machine."""
            settings = {"CCACHE_DIR": str(directory / name), "CCACHE_REMOTE_STORAGE": f"redis://{node.at}"}
            target = Path(directory / f"{name}.o")
            output("ccache", "cc", "-c", source, "-o", target, **settings)
            lines = (line.split() for line in output("ccache", "--print-stats", **settings).splitlines())
            return target.read_bytes(), {name: int(value) for name, value in lines}

        with ThreadPoolExecutor(1) as pool:
            first = pool.submit(compile_at, cluster.majority[0], "first")
            wait_for("the upload", lambda: first.done() or cluster.victim.metric("upload_bytes") > 0)
            cluster.victim.kill()
            built, stored = first.result()
        expect(len(built) > 30 * MIB and stored["remote_storage_error"] + stored["remote_storage_timeout"] == 0, stored)
        found, fetched = compile_at(cluster.majority[1], "second")
        expect(found == built and fetched["remote_storage_hit"] > 0 and fetched["cache_miss"] == 0, fetched)


def test_restore_inside_multi_affects_only_its_own_key() -> None:
    with start_cluster(["", "", ""]) as cluster, cluster.victim.connect() as client:
        cluster.wait_for_newest_protocol()
        value = incompressible(30 * MIB)
        client.require("SET", "string", value)
        client.require("HSET", "hash", "large", value, "small", "1")
        client.require("HPEXPIRE", "hash", 600_000, "FIELDS", 1, "small")
        client.require("MSET", "taken", "old", "replaced", "old")
        for source in ("string", "hash"):
            payload = client.do("DUMP", source)
            for key, ttl_ms, *options in (("taken", 0), (f"new {source}", 500_000), ("replaced", 0, "REPLACE")):
                for command in (("MULTI",), ("RESTORE", key, ttl_ms, payload, *options), ("INCR", "witness")):
                    client.require(*command)
                restored, _ = client.do("EXEC")
                expect(str(restored).startswith("BUSYKEY" if key == "taken" else "OK"), f"{source} as {key}: {restored}")
            for key in (f"new {source}", "replaced"):
                expect(client.do("DUMP", key) == payload, f"{key} differs from {source}")
            expect(client.do("PTTL", f"new {source}") > 400_000 and client.do("PTTL", "replaced") == -1, "a wrong expiry")
        expect(client.do("MGET", "taken", "witness") == [b"old", b"6"], "another key has a wrong value")


@contextmanager
def bystanders(nodes: list[Node]) -> Iterator[list[float]]:
    """At each node, a client writes and reads small keys in all shards. Yields the times of their requests."""
    times_s: list[float] = []

    def client(connection: Connection, numbers: Iterator[int]) -> None:
        for command in (("SET", f"small:{next(numbers)}", "value"), ("GET", f"small:{next(numbers)}")):
            began_s = time.monotonic()
            connection.require(*command)
            times_s.append(time.monotonic() - began_s)

    with ExitStack() as stack:
        clients: list[Callable[[], None]] = [partial(client, stack.enter_context(node.connect()), count()) for node in nodes]
        with repeating(clients, 0.01):
            yield times_s


def test_slow_links_cause_no_election_and_no_long_wait() -> None:
    value = incompressible(LARGEST_BYTES)
    with ExitStack() as stack:
        network, cluster = Network(stack, 3, is_far=False, near_ms=1, near_bits_per_s=100e6), Cluster(stack)
        for host in network.hosts:
            cluster.define("--shards=3", host=host, environment={"QUARTET_CLUSTER_SECRET": "the secret of the test"})
        cluster.bootstrap()
        cluster.wait_for_newest_protocol()
        # Without read leases, two of the three reads cross a link.
        stdout_of(cluster.victim.cli("settings", "--local-reads", "off"))
        cluster.wait_for_balance()

        def elections() -> list[float]:
            return [node.metric("elections_won_total") for node in cluster.nodes]

        before = elections()
        with bystanders(cluster.nodes) as times_s, cluster.victim.connect() as writer:
            # These keys are in three shards, and so have three leaders.
            for key in ("b", "c", "a"):
                began_s = time.monotonic()
                writer.require("SET", key, value)
                written_s = time.monotonic()
                expect(writer.do("GET", key) == value, f"{key} has another value")
                print(f"SET {key} took {written_s - began_s:.1f} s, and GET {time.monotonic() - written_s:.1f} s")
            # Commands that span shards pass through the sequencer.
            expect(writer.do("MSETNX", "{a}new", value, "{b}new", "small") == 1, "MSETNX has failed")
            for command in (("MULTI",), ("GET", "{a}new"), ("GET", "{b}new")):
                writer.require(*command)
            expect(writer.do("EXEC") == [value, b"small"], "the transaction has other replies")
        print(f"The longest of {len(times_s)} other requests took {1000 * max(times_s):.0f} ms")
        expect(elections() == before, f"the elections went from {before} to {elections()}")
        expect(max(times_s) <= LONGEST_WAIT_S, f"another client waited for {max(times_s):.3f} s")


def test_a_hundred_writers_stay_within_the_memory_of_a_node() -> None:
    value = incompressible(LARGEST_BYTES)
    # All writers share these bytes, and differ in the key between them.
    head, tail = (memoryview(part) for part in encode(("SET", "large:###", value)).split(b"###", 1))
    with start_cluster(["--memory-limit 1gb"] * 3, on_disk=True) as cluster:

        def write(number: int) -> object:
            with cluster.nodes[number % 3].connect() as connection:
                connection.socket.settimeout(600)
                for part in (head, memoryview(f"{number:03}".encode()), tail):
                    connection.socket.sendall(part)
                return connection.read().value()

        with ThreadPoolExecutor(WRITERS) as pool:
            replies = list(pool.map(write, range(WRITERS)))
        stored = [number for number, reply in enumerate(replies) if reply == "OK"]
        peaks = [node.process.memory_bytes("VmHWM") for node in cluster.nodes]
        print(f"{len(stored)} values were stored, and the nodes used up to {[peak // MIB for peak in peaks]} MiB")
        errors = {reply for reply in replies if reply != "OK"}
        expect(all(isinstance(it, Error) and it.startswith("OOM") for it in errors), errors)
        expect(len(stored) * LARGEST_BYTES >= LIMIT_BYTES / 2, f"only {len(stored)} values were stored")
        expect(max(peaks) <= PROCESS_BYTES, f"the nodes used {peaks} bytes")
        wait_for("the end of all uploads", lambda: not any(node.metric("upload_bytes") for node in cluster.nodes))
        with cluster.victim.connect() as reader:
            expect(reader.do("DBSIZE") == len(stored), "a rejected write has left a key")
            expect(reader.do("GET", f"large:{stored[-1]:03}") == value, "the value has changed")


def main(results: Results) -> None:
    results.run_tests(globals(), lambda test: test(), " ".join(sys.argv[1:]))


if __name__ == "__main__":
    run_suite(main)
