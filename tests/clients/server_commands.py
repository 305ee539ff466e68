"""Commands whose behaviour the differential test cannot compare with Redis."""

import hashlib
import re
import select
import time
from functools import partial

from tests.lab import Connection, DevCluster, Simple

from .expect import holds, is_error, same, wait_until

OK = Simple("OK")


def are_silent(*wires: Connection) -> bool:
    return not select.select([wire.socket for wire in wires], [], [], 0.3)[0]


def test_a_write_pause_delays_every_kind_of_write_on_its_node(cluster: DevCluster) -> None:
    node = cluster.resp(0)
    with Connection(node) as admin, Connection(node) as plain, Connection(node) as script, Connection(node) as multi, Connection(cluster.resp(1)) as other:
        multi.do("MULTI")
        multi.do("INCR", "paused")
        same(admin.do("CLIENT", "PAUSE", 60_000, "WRITE"), OK)
        same(admin.do("CLIENT", "PAUSE", 0, "WRITE"), OK)
        with Connection(node) as gone:
            gone_id = gone.do("CLIENT", "ID")
            gone.send([["INCRBY", "paused", 100]])
        plain.send([["WITH", "paused", "linearizable", "DO", "INCR", "paused"]])
        script.send([["EVAL", "return redis.call('INCR', KEYS[1])", 1, "paused"]])
        multi.send([["EXEC"]])
        holds(are_silent(plain, script, multi), "a write ran during the pause")
        same(other.do("INCR", "paused"), 1)
        wait_until(lambda: not admin.do("CLIENT", "LIST", "ID", gone_id))
        same(admin.do("GET", "paused"), b"1")
        same(admin.do("CLIENT", "UNPAUSE"), OK)
        same(sorted([plain.read().value(), script.read().value(), *multi.read().value()]), [2, 3, 4])
        same(admin.do("GET", "paused"), b"4")


def test_the_end_of_a_pause_drops_the_command_of_a_client_that_has_left(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as admin:
        admin.do("RPUSH", "paused-jobs", 1)
        admin.do("CLIENT", "PAUSE", 60_000, "WRITE")
        with Connection(cluster.resp(0)) as gone:
            gone_id = gone.do("CLIENT", "ID")
            gone.send([["LPOP", "paused-jobs"]])
            holds(are_silent(gone), "a write ran during the pause")
        # This runs on all workers, so each has seen its sockets afterwards.
        admin.do("CLIENT", "LIST")
        admin.do("CLIENT", "UNPAUSE")
        wait_until(lambda: not admin.do("CLIENT", "LIST", "ID", gone_id))
        same(admin.do("LPOP", "paused-jobs"), b"1")


def test_a_pause_ends_by_itself_and_may_exceed_the_deadline(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        is_error(wire.do("CLIENT", "PAUSE", 2**63 - 1), "ERR timeout is longer")
        begun = time.monotonic()
        same(wire.do("CLIENT", "PAUSE", 2500), OK)
        same(wire.do("EXISTS", "never-written"), 0)
        holds(time.monotonic() - begun > 2.4, "a read ran during the pause")


def test_persistence_commands_report_that_writes_are_on_disk(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        begun = int(time.time())
        wire.do("SET", "saved", "v" * 1000)
        same(wire.do("WAITAOF", 1, 2, 0), [1, 2])
        is_error(wire.do("WAITAOF", 2, 0, 0), "ERR value is out of range")
        same(wire.do("SAVE"), OK)
        holds(wire.do("BGSAVE", "SCHEDULE").startswith("No save needed"), "BGSAVE claims to write a file")
        holds(begun <= wire.do("LASTSAVE") <= time.time(), "LASTSAVE is not the current time")
        wire.do("HELLO", 3)
        stats = wire.do("MEMORY", "STATS")
        holds(1000 < stats[b"dataset.bytes"] < stats[b"total.allocated"], str(stats))


def test_move_has_an_event_in_each_database(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as listener:
        listener.do("PSUBSCRIBE", "__keyspace@*__:moved")
        wire.do("CONFIG", "SET", "notify-keyspace-events", "Kg")
        wire.do("SET", "moved", "v")
        same(wire.do("MOVE", "moved", 3), 1)
        events = sorted(listener.read().value()[2:] for _ in range(2))
        wire.do("CONFIG", "SET", "notify-keyspace-events", "")
        same(events, [[b"__keyspace@0__:moved", b"move_from"], [b"__keyspace@3__:moved", b"move_to"]])
        after_flush = "redis.call('FLUSHALL') redis.call('SET', 'moved', 'new') return redis.call('MOVE', 'moved', 3)"
        same(wire.do("EVAL", after_flush, 0), 1)
        wire.do("SELECT", 3)
        same(wire.do("EVAL", "return redis.call('MOVE', 'moved', 9)", 0), 1)
        wire.do("SELECT", 9)
        same(wire.do("GETDEL", "moved"), b"new")


def test_an_approximate_trim_keeps_few_large_entries(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        for _ in range(30):
            wire.do("XADD", "capped", "MAXLEN", "~", 10, "*", "body", "x" * 2000)
        holds(10 <= wire.do("XLEN", "capped") <= 12, "the surplus is above 4 kB")


def test_a_read_of_the_last_entry_waits_for_the_first(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as reader, Connection(cluster.resp(1)) as writer:
        reader.send([["XREAD", "BLOCK", 0, "STREAMS", "latest", "+"]])
        holds(are_silent(reader), "the read did not block")
        writer.do("XADD", "latest", 1, "f", "v")
        same(reader.read().value(), [[b"latest", [[b"1-0", [b"f", b"v"]]]]])


def test_eval_and_script_flush_reach_other_nodes(cluster: DevCluster) -> None:
    # Consecutive connections belong to different workers.
    with Connection(cluster.resp(0)) as first, Connection(cluster.resp(0)) as second, Connection(cluster.resp(1)) as other:
        names = [hashlib.sha1(b"return %d" % number).hexdigest() for number in (801, 802)]
        same([first.do("EVAL", "return 801", 0), second.do("EVAL", "return 802", 0)], [801, 802])
        wait_until(lambda: [other.do("EVALSHA", name, 0) for name in names] == [801, 802])
        first.do("SCRIPT", "FLUSH")
        wait_until(lambda: other.do("SCRIPT", "EXISTS", *names) == [0, 0])


def test_a_script_can_select_a_database_and_read_the_version(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        script = "redis.call('SELECT', 1) redis.call('SET', 'selected', 1) return redis.call('INFO', 'server')"
        holds(wire.do("INFO", "server").startswith(wire.do("EVAL", script, 0) + b"quartet"), "the versions differ")
        same(wire.do("GET", "selected"), None)
        is_error(wire.do("DUMP", b"{\x00\x01\x34}selected"), "ERR the first five bytes")
        is_error(wire.do("EVAL", "return redis.call('SELECT', 16)", 0), "ERR DB index is out of range")
        wire.do("SELECT", 1)
        same(wire.do("GETDEL", "selected"), b"1")


def test_client_list_shows_subscribers_blocked_clients_and_watched_keys(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as subscriber, Connection(cluster.resp(0)) as blocked:

        def line(name: bytes, *options: str) -> bytes:
            return b"".join(it for it in wire.do("CLIENT", "LIST", *options).splitlines() if b" name=%s " % name in it)

        subscriber.do("CLIENT", "SETNAME", "listens")
        subscriber.do("SUBSCRIBE", "listed")
        holds(b" flags=P " in line(b"listens", "TYPE", "pubsub"), "the subscriber is not listed")
        same(line(b"listens", "TYPE", "normal"), b"")
        blocked.do("CLIENT", "SETNAME", "blocks")
        blocked.do("WATCH", "listed:1", "listed:2")
        blocked.send([["BLPOP", "listed:1", 0]])
        wait_until(lambda: b" flags=b " in line(b"blocks", "TYPE", "normal"))
        holds(b" watch=2 " in line(b"blocks"), "the watched keys are not counted")


def test_reset_ends_the_subscriptions_of_a_client_that_stays_idle(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as subscriber:

        def has_no_receiver(publish: str) -> bool:
            return not wire.do(publish, "after-reset", "hello")

        for subscribe, publish in [("SUBSCRIBE", "PUBLISH"), ("PSUBSCRIBE", "PUBLISH"), ("SSUBSCRIBE", "SPUBLISH")]:
            subscriber.do(subscribe, "after-reset")
            subscriber.do("RESET")
            wait_until(partial(has_no_receiver, publish))


def test_server_commands_in_a_transaction(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(1)) as other:

        def run(*commands: tuple[object, ...]) -> object:
            return [wire.do(*each) for each in (("MULTI",), *commands, ("EXEC",))][-1]

        name = hashlib.sha1(b"return 803").hexdigest().encode()
        replies = run(("CONFIG", "GET", "databases"), ("SCRIPT", "LOAD", "return 803"), ("WAIT", 9, 0), ("SLOWLOG", "RESET"))
        same(replies, [[b"databases", b"16"], name, 0, OK])
        same(other.do("EVALSHA", name, 0), 803)
        same(run(("CONFIG", "SET", "maxmemory", 0)), [OK])
        wire.do("WATCH", "watched")
        same(run(("SLOWLOG", "RESET")), [OK])


def test_a_flush_or_an_expiry_ends_a_blocked_group_read(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as reader:
        same([wire.do("SELECT", 7), reader.do("SELECT", 7)], [OK, OK])
        for removal in (("FLUSHDB",), ("PEXPIRE", "removed", 100)):
            wire.do("XGROUP", "CREATE", "removed", "g", "$", "MKSTREAM")
            reader.send([["XREADGROUP", "GROUP", "g", "c", "BLOCK", 0, "STREAMS", "removed", ">"]])
            holds(are_silent(reader), "the read did not block")
            wire.do(*removal)
            is_error(reader.read().value(), "NOGROUP")


def test_missing_options_and_modules_name_an_alternative(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        is_error(wire.do(*"XADD s IDMP p i * a 1".split()), "ERR not supported yet")
        is_error(wire.do("BF.ADD", "k", "a"), "ERR unknown command 'BF.ADD', because its module is not supported; use")
        same(wire.do("XTRIM", "no stream", "MAXLEN", 9, "KEEPREF"), 0)


def test_fetching_a_library_does_not_count_as_a_command(cluster):
    with Connection(cluster.resp(0)) as wire:
        wire.do("FUNCTION", "LOAD", "#!lua name=counted\nredis.register_function('counted', function() end)")
        wire.do("FCALL", "counted", 0)
        stats = str(wire.do("INFO", "commandstats"))
        wire.do("FUNCTION", "DELETE", "counted")
        same(("cmdstat_function|load:calls=" in stats, bool(re.search("cmdstat_function:calls=[1-9]", stats))), (True, False))
