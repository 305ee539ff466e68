"""Cases in which a follower, `finish`, a node or the source fails."""

import itertools
import json
import os
import signal
import threading
import time
from contextlib import closing
from random import Random

from tests.differential import topologies
from tests.lab import HOST, Proxy, frozen, words

from .rig import DEADLINE, DEBUG, until, url


def counted(number):
    """Commands that show if one is lost or repeated."""
    return [words("MULTI"), words("INCR", "count"), words("RPUSH", "list", number), words("EXEC")]


def assert_equal(source, target):
    checks = [words("GET", "count"), words("LRANGE", "list", 0, -1), words("DBSIZE")]
    assert target.pipeline(checks) == source.pipeline(checks) and not source.require("GET", "count").is_nil


def killed_followers(rig):
    source, target, random = rig.source(), rig.cluster("--nodes", "5", cores=2), Random(1)
    rig.follow(source).kill()
    has_resumed = threading.Event()
    # Even if no killed follower makes progress, the writes fit into the source's backlog of 1 MiB.
    with rig.writing(source, lambda number: counted(number) if number < 10_000 or has_resumed.is_set() else []):
        for _ in range(32):
            for follower in [rig.start_follower(source), rig.start_follower(source)]:
                time.sleep(random.random() / 3)
                follower.end()
            count, length = target.pipeline([words("MULTI"), words("GET", "count"), words("LLEN", "list"), words("EXEC")])[3].items
            assert int(count.data or 0) == int(length.data)
        sequencer = rig.nodes[json.loads(target.require("QUARTET", "STATUS").data)["shards"][0]["leader"] - 1]
        follower, rig.target = rig.follow(source, "--at", sequencer["resp"]), rig.node(sequencer["id"] % 5)
        has_resumed.set()
        with frozen(sequencer["pid"]):
            rig.drain(source, follower)
        rig.migrate("verify", source)
        rig.migrate("finish", source)
    assert_equal(source, target)
    assert source.info("stats", "sync_full") == "1"


def tripwire(rig, address, on_request):
    """A proxy that reports each request after forwarding it."""

    class Tripwire(Proxy):
        def forward(self, data, source, sink, is_request):
            sink.sendall(data)
            if is_request:
                on_request()

    return f"{HOST}:{rig.enter_context(closing(Tripwire(address))).port}"


def killed_finish(rig):
    """Kills `finish` after its first request, then after its second, and so on."""
    source, target = rig.source("--min-replicas-max-lag", 0), rig.cluster()
    started, states = threading.Lock(), set()

    def on_request():
        with started:
            if next(requests) == limit:
                finish.kill()

    at_source, at_target = (tripwire(rig, server.socket.getpeername(), on_request) for server in (source, target))
    for aborts in (True, False):
        target.require("FLUSHALL")
        follower = rig.follow(source)
        for limit in itertools.count():
            with started:
                requests = itertools.count()
                finish = rig.spawn(rig.binary, "migrate", "finish", f"redis://{at_source}", "--at", at_target, *DEADLINE)
            assert finish.wait() in (0, -9), finish.log.read_text()
            state = not target.call("DEL", "nothing").is_error, not source.pipeline(counted(limit))[3].is_error
            states.add(state)
            if finish.returncode == 0 or aborts and state == (False, False):
                break
        if aborts:
            rig.migrate("abort", source)
            assert source.require("CONFIG", "GET", "min-replicas-*").leaves()[1::2] == [b"0", b"0"]
        rig.ended(follower, 3 if aborts else 0)
    assert states == {(False, True), (False, False), (True, False)}
    assert_equal(source, target)


def interrupted_finish(rig):
    """Sends `finish` a signal after its first request, then after its second, and so on."""
    source, target = rig.source(), rig.cluster()
    started, signals = threading.Lock(), itertools.cycle((signal.SIGTERM, signal.SIGINT, signal.SIGHUP))

    def on_request():
        with started:
            if next(requests) == limit:
                finish.send_signal(next(signals))

    at_source, at_target = (tripwire(rig, server.socket.getpeername(), on_request) for server in (source, target))
    rig.follow(source)
    for limit in itertools.count():
        with started:
            requests = itertools.count()
            finish = rig.spawn(rig.binary, "migrate", "finish", f"redis://{at_source}", "--at", at_target, *DEADLINE)
        has_switched = finish.wait() == 0
        writable = not target.call("DEL", "nothing").is_error, not source.pipeline(counted(limit))[3].is_error
        assert writable == (has_switched, not has_switched), finish.log.read_text()
        if has_switched:
            break
    assert_equal(source, target)


def failed_finish(rig):
    """A difference that shows only after the source's writes have stopped."""
    source, target = rig.source(), rig.cluster()
    source.require("FUNCTION", "LOAD", topologies.LIBRARY)
    rig.follow(source)
    target.pipeline([words("QUARTET", "MIGRATION", "ATTACH"), words("FUNCTION", "FLUSH")])
    assert "has its former settings" in rig.migrate("finish", source, code=3)
    source.require("FUNCTION", "LOAD", "REPLACE", topologies.LIBRARY)
    rig.migrate("finish", source)


def abort_during_finish(rig):
    """`finish` reaches its decision just after `abort` has let the source accept writes again."""
    source, target = rig.source(), rig.cluster()
    observer, waits, lock = rig.connect(source.socket.getpeername()), threading.Event(), threading.Lock()
    rig.follow(source)

    def rejects_writes():
        with lock:
            return observer.require("CONFIG", "GET", "min-replicas-to-write").leaves()[1] == b"999"

    def hold_finish():
        if rejects_writes():
            waits.set()
            until(lambda: not rejects_writes(), "abort has restored the source")

    def hold_abort():
        if not rejects_writes():
            finish.wait()

    first, second = (tripwire(rig, target.socket.getpeername(), hold) for hold in (hold_finish, hold_abort))
    finish = rig.spawn(rig.binary, "migrate", "finish", url(source), "--at", first, *DEADLINE)
    until(waits.is_set, "finish has stopped the writes")
    rig.migrate("abort", source, "--at", second)
    assert "nothing was switched" in rig.ended(finish, 3) and not rejects_writes()


def mistakes_at_the_switch(rig):
    source, target = rig.source(*DEBUG), rig.cluster()
    source.require("DEBUG", "POPULATE", 2_000)
    source.require("FUNCTION", "LOAD", topologies.LIBRARY)
    follower = rig.follow(source)
    follower.end()
    source.pipeline([words("FUNCTION", "FLUSH"), words("DEBUG", "CHANGE-REPL-ID")])
    assert "replacing the copy" in rig.follow(source).log.read_text()
    assert not target.require("FUNCTION", "LIST").items

    deleter, numbers = rig.connect(source.socket.getpeername()), itertools.count()
    at = tripwire(rig, source.socket.getpeername(), lambda: deleter.send([words("GETDEL", f"key:{next(numbers)}")]))
    assert "still gets writes" in rig.quartet("migrate", "finish", f"redis://{at}", "--writers-stopped", *DEADLINE, code=3)
    rig.migrate("finish", source)
    assert "already finished" in rig.migrate("finish", source)
    assert "not from" in rig.migrate("finish", rig.source(), code=3)


def full_spool(rig):
    source, target = rig.source(*DEBUG), rig.cluster()
    follower, value = rig.follow(source, "--spool-size", "64k"), os.urandom(100_000)
    for copies, limit in ((1, "0"), (2, "1mb")):
        source.require("CONFIG", "SET", "repl-backlog-size", "16kb", "client-output-buffer-limit", f"replica {limit} 0 0")
        with frozen(*(node["pid"] for node in rig.nodes)):
            for number in range(600):
                source.pipeline([words("SET", "large", value), *counted(number)])
            source.pipeline([words("SET", f"once:{copies}", 1), words("DEL", f"once:{copies - 1}")])
        rig.drain(source, follower)
        rig.drain(source, follower)
        assert_equal(source, target)
        assert source.info("stats", "sync_full") == str(copies)
    source.require("CONFIG", "SET", "rdb-key-save-delay", 5_000_000)
    source.require("DEBUG", "CHANGE-REPL-ID")
    source.require("CLIENT", "KILL", "TYPE", "replica")

    def break_copy():
        if source.info("persistence", "rdb_bgsave_in_progress") == "1":
            source.require("CLIENT", "KILL", "TYPE", "replica")
        return follower.poll() is not None

    until(break_copy, "the follower gives up")
    assert "third time" in rig.ended(follower, 3)


def sentinel_failover(rig):
    old, target = rig.source(), rig.cluster()
    address = rig.replica(old).socket.getpeername()
    sentinel = rig.connect(rig.enter_context(topologies.redis_sentinel(rig.program, old.socket.getpeername())))
    follower = rig.follow(sentinel)
    old.pipeline([command for number in range(500) for command in counted(number)])
    rig.drain(old, follower)
    old.require("WAIT", 1, 0)
    with frozen(int(old.info("server", "process_id"))):
        until(lambda: sentinel.require("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster").leaves()[1] == b"%d" % address[1], "it fails over")
        new = rig.connect(address)
        with rig.writing(new, counted):
            rig.drain(new, follower)
            rig.migrate("verify", sentinel, "--sentinel", "mymaster")
            assert url(new).removeprefix("redis://") in rig.migrate("finish", sentinel)
        assert new.info("stats", "sync_full") == "0"
    assert_equal(new, target)


def failover_that_loses_writes(rig):
    """The old primary keeps getting writes, so the follower and a real replica are both ahead of the new one."""
    old, target = rig.source(), rig.cluster()
    new, other = rig.replica(old), rig.replica(old)
    other.require("CONFIG", "SET", "replica-priority", 0)
    addresses = [server.socket.getpeername() for server in (new, other)]
    sentinel = rig.connect(rig.enter_context(topologies.redis_sentinel(rig.program, old.socket.getpeername())))
    follower = rig.follow(sentinel)
    with rig.writing(old, counted):
        until(lambda: not sentinel.call("SENTINEL", "FAILOVER", "mymaster").is_error, "the failover begins")
        until(lambda: "replacing the copy" in follower.running().log.read_text(), "the follower copies again")
    new, other = map(rig.connect, addresses)
    until(lambda: other.info("replication", "master_replid") == new.info("replication", "master_replid"), "the replica has the new history")
    assert int(new.info("stats", "sync_full")) >= 2 and new.info("stats", "sync_partial_ok") == "0"
    rig.drain(new, follower)
    rig.migrate("finish", sentinel)
    assert_equal(new, target)


def three_primaries(rig):
    nodes = [rig.connect(address) for address in rig.enter_context(topologies.redis_cluster(rig.program))]
    target, keys = rig.cluster(), [f"key:{number}" for number in range(900)]

    def increment(keys):
        for node in nodes:
            node.pipeline([words("INCR", key) for key in keys])

    increment(keys)
    assert "cluster-node-scope" in rig.migrate("check", nodes[0])
    follower = rig.follow(nodes[0])
    nodes[1].require("FLUSHALL")
    increment(keys[:300])
    topologies.functions_at_all_primaries(nodes)
    rig.migrate("verify", nodes[2])
    assert int(target.require("DBSIZE").data) == sum(int(node.require("DBSIZE").data) for node in nodes) > 600
    nodes[0].require("CLUSTER", "SETSLOT", 1, "MIGRATING", nodes[1].require("CLUSTER", "MYID").data)
    assert "slots" in rig.migrate("finish", nodes[0], code=5)
    nodes[0].require("CLUSTER", "SETSLOT", 1, "STABLE")
    assert follower.poll() is None
    increment(keys)
    rig.migrate("finish", nodes[0])
    assert target.require("MGET", *keys).leaves() == [topologies.at_owner(nodes, "GET", key).data for key in keys]
    assert all(node.call("FLUSHALL").data.startswith(b"NOREPLICAS") for node in nodes)
