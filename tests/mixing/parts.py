"""A weak write loses only the parts that a rival has written: the tables of `part_rows.py`, and workloads that contend for one key."""

import itertools
import time
from collections import Counter
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor

from tests.lab import Command, Inconclusive, Node, wait_for

from . import part_rows
from .rig import Rig, text_of
from .tables import Table

# A shard lists only its latest 1,024 conflict records, and some rows pause.
MAX_KEYS = 10
ROUNDS, ROUND_S = 40, 0.1
BACKLOG_WRITES, BACKLOG_VALUE = 6000, "x" * 1000
RETURN_KEYS, RETURN_ROUND_TRIP_MS, RETRY_PAUSE_S = 40, 150, 0.3
NOT_APPLIED = ("CLUSTERDOWN", "NOQUORUM", "TRYAGAIN")


def concurrent_parts(rig: Rig) -> None:
    names, keys = rig.names_with_replica(True), min(rig.keys, MAX_KEYS)
    table = Table(rig, part_rows.CONCURRENT, names=names, keys=keys)
    earliest_expiry = time.monotonic() + part_rows.BRIEF_TTL_S
    outlasted = Table(rig, part_rows.OUTLASTED, names=names, keys=keys)
    latest_expiry = time.monotonic() + part_rows.BRIEF_TTL_S
    rig.catch_up()
    rig.isolate()
    outlasted.run()
    was_in_time = time.monotonic() < earliest_expiry
    table.run()
    time.sleep(max(latest_expiry - time.monotonic(), 0) + 2)
    rig.heal()
    table.check("parts")
    if was_in_time:
        outlasted.check("parts, after the first expiry")
    else:
        with rig.results.case(f"{rig.name}: parts, after the first expiry"):
            raise Inconclusive("the keys expired before they were renewed")


def connected_parts(rig: Rig) -> None:
    table = Table(rig, part_rows.CONNECTED, keys=min(rig.keys, MAX_KEYS))
    rig.catch_up()
    table.run(must_be_local=not rig.layout.lacks_shards)
    rig.cluster.converge()
    table.check("parts, connected")


def transaction(*commands: str) -> list[str]:
    return ["MULTI", *commands, "EXEC"]


Client = tuple[Node, str, Callable[[int], Sequence[Command]]]


def contend(rig: Rig, *clients: Client) -> None:
    """Each client has a node, a level, and its commands for each round. Returns when all writes are resolved."""

    def work(client: Client) -> None:
        node, level, commands = client
        with node.session(level) as connection:
            for number in range(ROUNDS):
                connection.require_all(commands(number))
                time.sleep(ROUND_S)

    rig.each(work, clients)
    rig.cluster.converge()


def contention(rig: Rig) -> None:
    """Without a fault, no increment, item or member is lost to a write of another part."""
    near, far = rig.cluster.nodes[0], rig.cluster.victim

    def expect_count(what: str, found: int, expected: int) -> None:
        rig.report(what, [f"{expected - found} are missing"] if found != expected else [], expected)

    page, nodes = next(rig.names), (*rig.cluster.majority[:2], far)
    contend(rig, *((node, "causal", lambda at: transaction(f"HINCRBY {page} views 1", f"HSET {page} last {at}")) for node in nodes))
    expect_count("increments beside a contested field", int(near.run(["HGET", page, "views"])), len(nodes) * ROUNDS)

    feed = next(rig.names)
    contend(
        rig,
        (far, "causal", lambda _: transaction(f"LPUSH {feed} weak", f"LTRIM {feed} 0 999")),
        (near, "linearizable", lambda _: [f"LPUSH {feed} strong"]),
    )
    expect_count("capped pushes beside strong pushes", near.run(["LLEN", feed]), 2 * ROUNDS)

    def consume(what: str, worker: Node, removal: Callable[[str, int], str]) -> None:
        jobs = next(rig.names)
        near.run(*(["ZADD", jobs, -number, f"old:{number}"] for number in range(500)))
        contend(rig, (far, "causal", lambda at: [f"ZADD {jobs} 5 new:{at}"]), (worker, "linearizable", lambda at: [removal(jobs, at)]))
        expect_count(f"new jobs beside {what}", near.run(["ZCOUNT", jobs, 5, 5]), ROUNDS)

    consume("ZPOPMIN", near, lambda jobs, _: f"ZPOPMIN {jobs}")
    consume("ZPOPMIN through the same node", far, lambda jobs, _: f"ZPOPMIN {jobs}")
    consume("ZREMRANGEBYSCORE", near, lambda jobs, at: f"ZREMRANGEBYSCORE {jobs} {-at} {-at}")


def own_backlog(rig: Rig) -> None:
    """While a returning node sends its backlog, its strong requests see its weak writes of their keys, or fail."""
    cluster, victim = rig.cluster, rig.cluster.victim
    names = rig.names_with_replica(True)
    counters, carts = (list(itertools.islice(names, RETURN_KEYS)) for _ in range(2))
    rejections = Counter[str]()

    def attempt(commands: Sequence[str]) -> str:
        """Returns the reply, or nothing for an error after which a client may retry."""
        with victim.connect() as connection:
            replies = connection.pipeline(commands)
        text = text_of(next((reply for reply in replies if reply.is_error), replies[-1]))
        if not text.startswith(NOT_APPLIED):
            return text
        rejections[text.split()[0]] += 1
        return ""

    def retry(commands: Sequence[str]) -> str:
        return wait_for(commands[0], lambda: attempt(commands), pause_s=RETRY_PAUSE_S, ignoring=())

    rig.catch_up()
    rig.isolate()
    with victim.session("eventual") as bulk:
        for _ in range(BACKLOG_WRITES // 100):
            bulk.require_all([("SET", key, BACKLOG_VALUE) for key in itertools.islice(names, 100)])
    with victim.session("causal") as till:
        till.require_all([f"SET {key} 5" for key in counters] + [f"HSET {key} tea 1" for key in carts])
    with ThreadPoolExecutor(2 * RETURN_KEYS) as pool:
        increments = pool.map(retry, ([f"INCR {key}"] for key in counters))
        checkouts = pool.map(retry, (transaction(f"HGETALL {key}", f"DEL {key}") for key in carts))
        wait_for("the first rejections", lambda: rejections)
        cluster.heal()
        cluster.delay(RETURN_ROUND_TRIP_MS)
    rig.heal()

    def check(what: str, keys: Sequence[str], replies: Iterator[str], read: str, before: str, reply: str, after: str) -> None:
        with cluster.nodes[0].session() as connection:
            values = [text_of(it) for it in connection.require_all([(read, key) for key in keys])]
        failures = [
            f"{key}: the reply was {text!r}, and the key has {value!r}"
            for key, text, value in zip(keys, replies, values, strict=True)
            if (text, value) != (reply, after) and not (text.startswith("UNKNOWN") and value in (before, after))
        ]
        rig.report(f"{what} follows the node's own backlog", failures, len(keys))

    print(f"{rig.name}: the requests were retried after", ", ".join(f"{count} {code}" for code, count in rejections.items()))
    check("INCR", counters, increments, "GET", before="5", reply="6", after="6")
    check("a checkout", carts, checkouts, "HGETALL", before="tea 1", reply="tea 1 1", after="")
