"""Commands that need special handling inside a script or a transaction."""

import hashlib
import re
from contextlib import ExitStack

from tests.lab import Connection, DevCluster

from .expect import holds, is_error, same, wait_until
from .server_commands import OK

CALL = "return redis.call(unpack(ARGV))"


def transaction(wire: Connection, *commands: tuple[object, ...]) -> object:
    return [wire.do(*each) for each in (("MULTI",), *commands, ("EXEC",))][-1]


def test_publish_and_pubsub_count_the_subscribers_of_all_nodes(cluster: DevCluster) -> None:
    commands = [
        ("PUBLISH", "counted", "m"),
        ("SPUBLISH", "counted", "m"),
        ("PUBSUB", "NUMSUB", "counted"),
        ("PUBSUB", "CHANNELS", "counte?"),
        ("PUBSUB", "SHARDCHANNELS", "counte?"),
    ]

    def everywhere(expected: list[object]) -> bool:
        replies = []
        for node in range(3):
            with Connection(cluster.resp(node)) as wire:
                replies.append(transaction(wire, *commands))
                for keys in ([f"key{node}"], ["a", "b", "c"]):
                    replies.append([wire.do("EVAL", CALL, len(keys), *keys, *each) for each in commands])
        return all(each == expected for each in replies)

    with ExitStack() as stack:
        for node, command in enumerate([("SUBSCRIBE", "counted"), ("PSUBSCRIBE", "counte?"), ("SSUBSCRIBE", "counted")]):
            stack.enter_context(Connection(cluster.resp(node))).do(*command)
        wait_until(lambda: everywhere([2, 1, [b"counted", 1], [b"counted"], [b"counted"]]))
    wait_until(lambda: everywhere([0, 0, [b"counted", 0], [], []]))


def test_subscribe_in_a_transaction(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as other:
        wire.do("WATCH", "joined")
        other.do("SET", "joined", 0)
        same(transaction(wire, ("SUBSCRIBE", "first")), None)
        same(other.do("PUBLISH", "first", "m"), 0)
        same(transaction(wire, ("SUBSCRIBE", "one"), ("UNSUBSCRIBE",)), [[b"subscribe", b"one", 1], [b"unsubscribe", b"one", 0]])
        wire.do("WATCH", "joined")
        same(transaction(wire, ("INCR", "joined"), ("SUBSCRIBE", "first", "second")), [1, [b"subscribe", b"first", 1]])
        same(wire.read().value(), [b"subscribe", b"second", 2])
        same(other.do("PUBLISH", "second", "m"), 1)
        same(wire.read().value(), [b"message", b"second", b"m"])


def test_exec_with_an_argument_ends_the_transaction(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        lines = ["MULTI", "SELECT 1", "INCR discarded", "EXEC now", "INCR discarded"]
        wire.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())
        aborted = b"-EXECABORT Transaction discarded because of: wrong number of arguments for 'exec' command\r\n"
        same([wire.reader.readline() for _ in lines][-2:], [aborted, b":1\r\n"])


def test_an_aborted_transaction_leaves_its_connection_unchanged(cluster: DevCluster) -> None:
    changes = [
        "SELECT 3",
        "AUTH undone sesame",
        "HELLO 3 SETNAME undone",
        "CLIENT SETINFO LIB-NAME undone",
        "CLIENT SETINFO LIB-VER 1",
        "CLIENT NO-TOUCH ON",
        "CLIENT TRACKING ON",
        "CONSISTENCY sequential",
    ]

    def state(wire: Connection) -> object:
        fields = [each for each in wire.do("CLIENT", "INFO").split() if re.match(b"(db|user|name|lib-.*|resp|flags)=", each)]
        return fields, wire.do("CLIENT", "GETREDIR"), wire.do("CONSISTENCY")

    with Connection(cluster.resp(0)) as other:
        same(other.do("ACL", "SETUSER", "undone", "on", ">sesame", "allkeys", "+@all"), OK)
        for change in [*changes, "SELECT 99", "CLIENT REPLY OFF"]:
            with Connection(cluster.resp(0)) as wire:
                before = state(wire)
                wire.do("WATCH", "undone")
                other.do("SET", "undone", 1)
                lines = ["MULTI", change, "SET undone 2", "EXEC", "INCR undone"]
                wire.socket.sendall("".join(f"{line}\r\n" for line in lines).encode())
                same([wire.reader.readline() for _ in lines][-2:], [b"*-1\r\n", b":2\r\n"])
                same(state(wire), before)
                if change in changes:
                    transaction(wire, tuple(change.split()), ("DEL", "undone"))
                    holds(state(wire) != before, f"a committed {change} has no effect")
        same(other.do("ACL", "DELUSER", "undone"), 1)


def test_an_aborted_transaction_keeps_tracking_on(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as other:
        for line in ("HELLO 3", "CLIENT TRACKING ON", "WATCH tracked:guard"):
            wire.do(*line.split())
        other.do("SET", "tracked:guard", 1)
        reply = transaction(wire, ("CLIENT", "TRACKING", "OFF"))
        same([reply, wire.read().value()], [None, [b"invalidate", None]])
        wire.do("GET", "tracked:key")
        other.do("SET", "tracked:key", 1)
        same(wire.read().value(), [b"invalidate", [b"tracked:key"]])


def test_a_failed_transaction_neither_subscribes_nor_changes_the_node(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as other:
        for line in ("HELLO 3", "SUBSCRIBE kept", "CONSISTENCY eventual"):
            wire.do(*line.split())
        changes = [("UNSUBSCRIBE",), ("SUBSCRIBE", "undone", "undone too")]
        for last in (("PING",), ("CLIENT", "KILL", "ID", other.do("CLIENT", "ID"))):
            is_error(transaction(wire, *changes, last, ("SETNX", "undone", 1)), "LEVEL")
            same([other.do("PUBLISH", channel, "m") for channel in ("undone", "kept")], [0, 1])
            same(wire.read().value(), [b"message", b"kept", b"m"])


def test_restore_in_a_script_and_a_transaction(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        payload = transaction(wire, ("SELECT", 4), ("RPUSH", "dumped", "a", "b"), ("DUMP", "dumped"), ("DEL", "dumped"))[2]
        for database in (0, 4):
            wire.do("SELECT", database)
            restore = ("RESTORE", "restored", 600_000, payload)
            replies = transaction(wire, restore, restore, ("RESTORE", "invalid", 0, "x"), ("LPOP", "restored"))
            same([replies[0], replies[3]], [OK, b"a"])
            is_error(replies[1], "BUSYKEY")
            is_error(replies[2], "ERR DUMP payload")
            is_error(wire.do("EVAL", CALL, 0, *restore), "BUSYKEY")
            is_error(wire.do("EVAL_RO", CALL, 0, *restore), "ERR Write commands")
            same(wire.do("EVAL", CALL, 0, *restore, "REPLACE"), OK)
            holds(wire.do("TTL", "restored") > 0, "the key has no expiry")
            same(wire.do("LPOP", "restored", 9), [b"a", b"b"])


def test_script_flush_keeps_its_place_in_a_transaction(cluster: DevCluster) -> None:
    loads = [("SCRIPT", "LOAD", f"return {number}") for number in (811, 812, 813)]
    names = [hashlib.sha1(source.encode()).hexdigest() for *_, source in loads]
    with Connection(cluster.resp(0)) as wire:
        wire.do(*loads[0])
        same(transaction(wire, loads[1], ("SCRIPT", "FLUSH"), ("DEL", "flush1", "flush2"), loads[2])[1], OK)
        same(wire.do("SCRIPT", "EXISTS", *names), [0, 0, 1])
        flush = ("SCRIPT", "FLUSH")
        same(transaction(wire, flush, flush, loads[0], flush, loads[1]), [OK, OK, names[0].encode(), OK, names[1].encode()])
        same(wire.do("SCRIPT", "EXISTS", *names), [0, 1, 0])


def test_a_transaction_knows_the_scripts_of_its_earlier_evals(cluster: DevCluster) -> None:
    evals = [("EVAL", "return 831", 0), ("EVAL_RO", "return 832", 0), ("EVAL", "return 833", 0)]
    names = [hashlib.sha1(source.encode()).hexdigest() for _, source, _ in evals]
    calls = [("EVALSHA", name.upper(), 0) for name in names]
    with Connection(cluster.resp(0)) as wire:
        replies = transaction(wire, evals[0], calls[0], evals[1], ("SCRIPT", "EXISTS", *names), calls[1])
        same(replies, [831, 831, 832, [1, 1, 0], 832])
        before, _, _, after = transaction(wire, calls[2], evals[2], ("SCRIPT", "FLUSH"), calls[2])
        is_error(before, "NOSCRIPT")
        is_error(after, "NOSCRIPT")


def test_script_flush_waits_for_the_commit(cluster: DevCluster) -> None:
    evals = [("EVAL", f"return {number}", 0) for number in (821, 822)]
    names = [hashlib.sha1(source.encode()).hexdigest() for _, source, _ in evals]
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as other:
        wire.do(*evals[0])
        wire.do("WATCH", "flush3")
        other.do("SET", "flush3", 1)
        same(transaction(wire, ("SCRIPT", "FLUSH")), None)
        same(wire.do("SCRIPT", "EXISTS", *names), [1, 0])
        same(transaction(wire, ("SCRIPT", "FLUSH"), evals[1]), [OK, 822])
        same(wire.do("SCRIPT", "EXISTS", *names), [0, 1])


def test_client_and_acl_commands_in_a_transaction(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(0)) as other:
        number = other.do("CLIENT", "ID")
        commands = [("CLIENT", "UNBLOCK", number), ("CLIENT", "KILL", "ID", number), ("CLIENT", "NO-EVICT", "ON"), ("ACL", "USERS")]
        same(transaction(wire, *commands), [0, 1, OK, wire.do("ACL", "USERS")])


def test_users_and_cluster_settings_change_after_the_commit(cluster: DevCluster) -> None:
    setting = b"notify-keyspace-events"
    with Connection(cluster.resp(0)) as wire, Connection(cluster.resp(1)) as other:
        changes = [("ACL", "SETUSER", "queued"), ("INCR", "changed"), ("CONFIG", "SET", setting, "lK"), ("CONFIG", "GET", setting)]
        wire.do("WATCH", "changed")
        other.do("SET", "changed", 1)
        same([transaction(wire, *changes), other.do("ACL", "GETUSER", "queued")], [None, None])
        for command in (("MULTI",), *changes, ("EXEC",), ("GET", "changed")):
            wire.send([command])
        same([wire.read().value() for _ in range(7)][-2:], [[OK, 2, OK, [setting, b"lK"]], b"2"])
        replies = transaction(other, ("ACL", "DELUSER", "queued"), ("CONFIG", "SET", setting, "?"), ("CONFIG", "SET", setting, ""))
        same([replies[0], replies[2]], [1, OK])
        is_error(replies[1], "ERR CONFIG SET failed")


def test_server_commands_in_a_script(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        for line in ("COMMAND COUNT", "COMMAND INFO get", "COMMAND GETKEYS get k", "CLUSTER KEYSLOT k", "OBJECT HELP"):
            same(wire.do("EVAL", CALL, 0, *line.split()), wire.do(*line.split()))
        is_error(wire.do("EVAL", CALL, 0, "CLUSTER", "MYID"), "ERR 'cluster|myid' is not allowed from script: it applies")
        same(wire.do("EVAL", "return {redis.call('SLOWLOG', 'RESET'), redis.call('SLOWLOG', 'GET', 0)}", 0), [OK, []])
        same(wire.do("EVAL", CALL, 0, "MEMORY", "STATS")[::2], [b"peak.allocated", b"total.allocated"])
        is_error(wire.do("EVAL", CALL, 0, "CLIENT", "UNPAUSE"), "ERR This Redis command is not allowed from script")


def test_pipelined_scripts_of_a_numbered_database_use_another_in_order(cluster: DevCluster) -> None:
    script = "local n = redis.call('INCR', 'left') redis.call('SELECT', 6) return {n, redis.call('INCR', 'left')}"
    with Connection(cluster.resp(1)) as wire:
        wire.do("SELECT", 5)
        for _ in range(3):
            wire.send([["EVAL", script, 0]])
            wire.send([["INCR", "left"]])
        same([wire.read().value() for _ in range(6)], [[1, 1], 2, [3, 2], 4, [5, 3], 6])
        same(transaction(wire, ("GETDEL", "left"), ("SELECT", 6), ("GETDEL", "left")), [b"6", OK, b"3"])


def test_a_script_of_a_numbered_database_can_compute_the_command_that_leaves_it(cluster: DevCluster) -> None:
    script = "return redis.call(string.reverse(ARGV[1]), 'computed', 6)"
    with Connection(cluster.resp(1)) as wire:
        wire.do("SELECT", 5)
        wire.do("SET", "computed", 1)
        same(wire.do("EVAL", script, 0, "EVOM"), 1)
        # It also works for a script that has always stayed.
        script += " -- stays at first"
        same(wire.do("EVAL", script, 0, "TES"), OK)
        same(wire.do("EVAL", script, 0, "EVOM"), 0)
        same(transaction(wire, ("GETDEL", "computed"), ("SELECT", 6), ("GETDEL", "computed")), [b"6", OK, b"1"])


def test_a_queued_function_call_sees_the_library_changes_before_it(cluster: DevCluster) -> None:
    def load(library: str, function: str, result: int, *options: str) -> tuple[str, ...]:
        return ("FUNCTION", "LOAD", *options, f"#!lua name={library}\nredis.register_function('{function}', function() return {result} end)")

    changes = [
        (load("other", "unrelated", 0), 1),
        (load("queued", "Versioned", 2), 1),
        (load("third", "Versioned", 3), 1),
        (load("queued", "Versioned", 4, "REPLACE"), 4),
        (("FUNCTION", "DELETE", "queued"), None),
        (load("third", "versioned", 5), 5),
        (("FUNCTION", "FLUSH"), None),
    ]
    with Connection(cluster.resp(0)) as wire:
        same(wire.do(*load("queued", "Versioned", 1)), b"queued")
        wire.do("MULTI")
        for change, _ in changes:
            wire.do(*change)
            wire.do("FCALL", "Versioned", 0)
        for reply, (_, wanted) in zip(wire.do("EXEC")[1::2], changes, strict=True):
            if wanted is None:
                is_error(reply, "ERR Function not found")
            else:
                same(reply, wanted)


def test_a_transaction_flushes_and_counts_a_database_that_it_moves_keys_to(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        for line in ("MSET swapped new spared 1", "SELECT 12", "MSET swapped old stale 1", "MULTI", "FLUSHDB", "SELECT 0", "MOVE swapped 12", "SELECT 12", "KEYS *"):
            wire.do(*line.split())
        same(wire.do("EXEC"), [OK, OK, 1, OK, [b"swapped"]])
        same([wire.do("GETDEL", "swapped"), wire.do("DBSIZE"), wire.do("SELECT", 0), wire.do("DEL", "swapped", "spared")], [b"new", 0, OK, 1])


def test_a_script_is_known_only_if_it_compiles_and_is_not_flushed(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        is_error(wire.do("SCRIPT", "LOAD", "return ("), "ERR Error compiling script")
        load = ("SCRIPT", "LOAD", "return 42")
        name = wire.do(*load)
        uses = [("SCRIPT", "EXISTS", name), ("EVALSHA", name, 0)]
        for command in [("MULTI",), load, ("SCRIPT", "FLUSH"), *uses, load, *uses]:
            wire.do(*command)
        replies = wire.do("EXEC")
        is_error(replies.pop(3), "NOSCRIPT")
        same(replies, [name, OK, [0], name, [1], 42])


def test_an_unsupported_command_in_a_script_names_its_alternative(cluster: DevCluster) -> None:
    with Connection(cluster.resp(0)) as wire:
        is_error(wire.do("EVAL", CALL, 0, "LOLWUT"), "ERR Unknown Redis command called from script: not supported yet: LOLWUT; use INFO")
