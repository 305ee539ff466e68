"""The cases that need more than a fixed list of commands on one key."""

import itertools
import statistics
import time
from concurrent.futures import ThreadPoolExecutor

from tests.lab import wait_for, words

from .rig import TAGS, WEAK, Rig, ask, text_of

BACKLOG_WRITES, BACKLOG_VALUE = 800, "x" * 4000
DOWNLOAD_WRITES, DOWNLOAD_VALUE = 160, "x" * 100_000
# A link starts with a small window, so a backlog takes several of these.
RETURN_ROUND_TRIP_MS = 600
STRONG_DEADLINE_MS = 20_000


def latency(rig: Rig) -> None:
    """Prints how long a weak write takes right after a strong write of its key. Only its node decides the test."""
    victim = rig.cluster.victim
    for level in WEAK:
        times_ms, failures = [], []
        for key in itertools.islice(rig.names, 15):
            ask(victim, "linearizable", key, f"SET {key} a")
            started = time.monotonic()
            answer = ask(victim, level, key, f"SET {key} b")
            times_ms.append((time.monotonic() - started) * 1000)
            if answer.node != rig.cluster.victim_id:
                failures.append(str(answer))
        rig.report(f"SET@{level} after SET is local, with a median of {statistics.median(times_ms):.1f} ms", failures, len(times_ms))


def jobs(rig: Rig) -> None:
    """A strong consumer finds the data of each job of a causal producer."""

    def produce_and_consume(queue: str) -> str:
        with rig.cluster.victim.session("causal") as producer, rig.cluster.nodes[0].session() as consumer:
            producer.require("SET", f"data:{queue}", "found")
            producer.require("RPUSH", queue, "job")
            wait_for("the job", lambda: any(not consumer.require("LPOP", queue).is_nil for _ in range(5)))
            return text_of(consumer.call("GET", f"data:{queue}"))

    found = rig.each(produce_and_consume, itertools.islice(rig.names, rig.keys))
    rig.report("a consumer finds the data of its job", [it for it in found if it != "found"], len(found))


def sudden_cut(rig: Rig) -> None:
    """Strong writes continue until the cut, so the node's replicas lack the last ones that it has acknowledged."""
    victim, written = rig.cluster.victim, list[str]()

    def write_until_cut(prefix: str) -> None:
        for key in (f"{prefix}:{number}" for number in itertools.count()):
            if ask(victim, "linearizable", key, f"SET {key} a", deadline_ms=2000).text == "OK":
                written.append(key)
            elif cut.done():
                return

    def cut_later() -> None:
        wait_for("the strong writes", lambda: len(written) >= rig.keys)
        rig.isolate()

    with ThreadPoolExecutor(1) as pool:
        cut = pool.submit(cut_later)
        rig.each(write_until_cut, itertools.islice(rig.names, 16))
        cut.result()
    cases = list(zip(written[-rig.keys :], itertools.cycle(WEAK)))
    rig.each(lambda case: ask(victim, case[1], case[0], f"SET {case[0]} b"), cases)
    rig.heal()
    with rig.cluster.nodes[0].session() as connection:
        found = connection.pipeline([words("GET", key) for key, _ in cases])
    failures = [f"{level}, {key}: {it}" for (key, level), it in zip(cases, found, strict=True) if it.data != b"b"]
    rig.report("here: SET $ a; cut at once; here: SET@w $ b", failures, len(cases))


def write_backlog(rig: Rig, value: str) -> list[str]:
    """Makes causal writes in one session of the isolated node. Returns the counters among their keys."""
    keys = list(itertools.islice(rig.names, BACKLOG_WRITES))
    with rig.cluster.victim.session("causal") as till:
        for number, key in enumerate(keys):
            till.require(*(("SET", key, value) if number % 10 else ("INCR", key)))
    return keys[::10]


def brief_return(rig: Rig) -> None:
    """A node delivers a part of its backlog and dies. Strong clients that read that part can still write."""
    cluster = rig.cluster
    first, second = cluster.majority[:2]

    def read_and_write(key: str) -> list[str]:
        with first.session(deadline_ms=STRONG_DEADLINE_MS) as connection:
            replies = [connection.call("GET", key), connection.call("SET", f"mine:{key}", 1)]
        read = ask(first, "linearizable", key, f"GET {key}")
        write = ask(second, "linearizable", f"mine:{key}", f"SET mine:{key} 2", read.token, STRONG_DEADLINE_MS)
        return [str(it) for it in replies if it.is_error] + [f"with a token: {it.text}" for it in (read, write) if it.node is None]

    rig.catch_up()
    rig.isolate()
    counters = write_backlog(rig, BACKLOG_VALUE)
    cluster.heal()
    cluster.delay(RETURN_ROUND_TRIP_MS)
    with first.session("eventual") as observer:
        wait_for("the first writes", lambda: int(observer.require("EXISTS", *counters).data) > 1)
        cluster.victim.kill()
        cluster.wait_for_failover()
        failures = [errors[0] for errors in rig.each(read_and_write, counters) if errors]
        arrived = int(observer.require("EXISTS", *counters).data)
    rig.report(f"strong clients work after a return that delivered {arrived} counters", failures, len(counters))
    cluster.restart_victim()
    rig.heal()
    with first.session() as connection:
        values = connection.require("MGET", *counters).items
    rig.report("the next return delivers the rest", [str(it) for it in values if it.data != b"1"], len(values))


def second_outage(rig: Rig) -> None:
    """A node that has caught up after a slow return serves its causal sessions in the next outage."""
    cluster = rig.cluster
    rig.set("STABLE-READS", "on")
    wait_for("stable reads", lambda: cluster.victim.metric("stable_reads"))
    rig.isolate()
    write_backlog(rig, "x")
    with cluster.nodes[0].session() as office:
        # One shard takes seconds to catch up, so the cut stands still while the others advance.
        for key in itertools.islice(rig.names, DOWNLOAD_WRITES):
            office.require("SET", f"{{a}}{key}", DOWNLOAD_VALUE)
    cluster.heal()
    cluster.delay(RETURN_ROUND_TRIP_MS)
    cluster.converge()
    rig.heal()
    wait_for("the cut to reach all shards", lambda: cluster.victim.status()["stable_reads"]["status"] != "starting")
    rig.catch_up()
    rig.isolate()
    with cluster.victim.session("causal") as till:
        # The background load has stopped at another time in each shard.
        replies = [till.call("INCR", f"{{{tag}}}load") for tag in itertools.islice(itertools.cycle(TAGS), rig.keys)]
    rig.report("a causal session works in a second outage", [str(it) for it in replies if it.is_error], len(replies))
    rig.heal()
