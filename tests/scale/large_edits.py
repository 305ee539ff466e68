"""Many small edits of a large value of each type keep every node within the memory that sizing.md gives it."""

from collections.abc import Callable, Iterator, Sequence
from contextlib import contextmanager
from dataclasses import dataclass
from pathlib import Path

from tests.lab import MIB, Cluster, Command, Node, Process, quartet_binary, repeating, stdout_of, wait_for

from .rig import require, start

LIMIT_MIB = 256
ALLOWED_BYTES = (LIMIT_MIB * 5 // 4 + 128) * MIB
EDITS = 2_000
# With their names, the elements of a collection have a megabyte.
ELEMENTS, FILLER = 10_000, "x" * 100
# As in a migration, which sends its commands in transactions with its position.
EDITS_PER_TRANSACTION = 500


@dataclass(frozen=True)
class Kind:
    """A data type. `{}` in a command stands for a number. `count` grows by one with each edit."""

    key: str
    fill: Sequence[str]
    edit: str
    count: str
    has_weak_edit: bool = True


def filled(command: str) -> list[str]:
    return [command.format(number) for number in range(ELEMENTS)]


KINDS = [
    Kind("string", [f"SET string {'x' * MIB}"], "APPEND string x", "STRLEN string"),
    Kind("bitmap", [f"SET bitmap {'@' * MIB}"], "SETBIT bitmap {}000 1", "BITCOUNT bitmap"),
    Kind("hash", filled(f"HSET hash old{{}} {FILLER}"), "HSET hash new{} v", "HLEN hash"),
    Kind("timed", filled(f"HSETEX timed EX 9000 FIELDS 1 old{{}} {FILLER}"), "HSET timed new{} v", "HLEN timed"),
    Kind("list", filled(f"RPUSH list {FILLER}"), "RPUSH list v", "LLEN list"),
    Kind("set", filled(f"SADD set {{}}{FILLER}"), "SADD set new{}", "SCARD set"),
    Kind("sorted", filled(f"ZADD sorted 1 {{}}{FILLER}"), "ZADD sorted 2 new{}", "ZCARD sorted"),
    Kind("stream", filled(f"XADD stream * f {FILLER}"), "XADD stream * f v", "XLEN stream", has_weak_edit=False),
    Kind("document", [f'JSON.SET document $ {{"a":[],"p":"{"x" * MIB}"}}'], "JSON.ARRAPPEND document $.a 1", "JSON.ARRLEN document .a"),
]


@contextmanager
def watching(node: Node, key: str) -> Iterator[None]:
    def read_changes() -> Iterator[None]:
        with node.session() as client:
            name, position = f"__changes__:{key}", b"$"
            while True:
                reply = client.call("XREAD", "BLOCK", 200, "STREAMS", name, position)
                if reply.is_error:
                    position = b"$"
                elif reply.items:
                    position = reply.items[0].items[1].items[-1].items[0].data
                yield

    with repeating([read_changes], 0.01):
        yield


@contextmanager
def observed_cluster(nodes: int, workers: int) -> Iterator[Cluster]:
    """A cluster with an archiver and with stable reads, for which every node must hold every shard."""
    with start([f"--memory-limit={LIMIT_MIB}mb --cores={workers} --replicas={nodes}"] * nodes) as rig:
        first = rig.nodes[0]
        stdout_of(first.cli("settings", "--stable-reads", "on"))
        rig.wait_for_all("stable reads", lambda status: status["stable_reads"]["status"] == "on")
        command = [quartet_binary(), "backup", rig.directory / "archive", "--follow", f"--at={first.at}"]
        archiver = rig.stack.enter_context(Process(command, rig.directory / "archiver.log"))
        wait_for("the archive", lambda: first.metric("restorable_timestamp_seconds"))
        yield rig
        archiver.running()


def check_all_kinds(send: Callable[[Cluster, list[str]], None], kinds: Sequence[Kind], nodes: int = 3, workers: int = 1) -> None:
    with observed_cluster(nodes, workers) as rig:
        first = rig.nodes[0]
        for kind in kinds:
            first.run(*kind.fill)
            rig.converge()
            before = first.run(kind.count)
            for node in rig.nodes:
                Path(f"/proc/{node.process.pid}/clear_refs").write_text("5")  # resets the peak
            with watching(first, kind.key):
                send(rig, [kind.edit.format(number) for number in range(1, EDITS + 1)])
                rig.converge()
            peak = max(node.process.running().memory_bytes("VmHWM") for node in rig.nodes)
            added = first.run(kind.count) - before
            require(peak <= ALLOWED_BYTES and added == EDITS, f"{kind.key}: {added} edits, and at most {peak // MIB} MiB in a node")


def weak_backlog() -> None:
    def send(rig: Cluster, edits: list[str]) -> None:
        rig.isolate()
        rig.wait_for_failover()
        with rig.victim.session("causal") as client:
            client.require_all(edits)
        rig.heal()

    check_all_kinds(send, [kind for kind in KINDS if kind.has_weak_edit])


def pipeline() -> None:
    check_all_kinds(lambda rig, edits: rig.nodes[0].run(*edits), KINDS)


def in_transactions(edits: list[str], size: int) -> list[Command]:
    """Each also writes keys in other shards."""
    parts = (edits[first : first + size] for first in range(0, len(edits), size))
    return [command for part in parts for command in ("MULTI", *part, "INCR {a}count", "INCR {b}count", "EXEC")]


def small_transactions() -> None:
    check_all_kinds(lambda rig, edits: rig.nodes[0].run(*in_transactions(edits, 1)), KINDS)


def large_transactions() -> None:
    check_all_kinds(lambda rig, edits: rig.nodes[0].run(*in_transactions(edits, EDITS_PER_TRANSACTION)), KINDS, nodes=5, workers=2)


CASES = [weak_backlog, pipeline, small_transactions, large_transactions]
