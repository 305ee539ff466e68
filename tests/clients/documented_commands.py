"""docs/reference/commands.md matches the server: every listed command exists, and no other is supported."""

import re

from tests.lab import Connection, Error, encode

from .expect import holds, refusal, same

TABLE = "../../docs/reference/commands.md"
# They change the connection so that the next reply would not come.
SILENT = {"CLIENT REPLY", "QUIT"}
# It works only after REPLCONF, and then sends a file. tests/migration covers it.
TRANSFER = "SYNC"


def documented():
    with open(TABLE) as page:
        table = page.read().split("<!-- generated: commands -->")[1].split("<!-- end generated -->")[0]
    return re.findall(r"^\| `([A-Z_. ]+)` \|", table, re.MULTILINE)


def test_every_documented_command_is_there(cluster):
    names = documented()
    holds(len(names) > 90, f"only {len(names)} commands are found in {TABLE}")
    for name in names:
        if name in SILENT or name == TRANSFER:
            continue
        with Connection(cluster.resp(0)) as wire:
            # Without arguments only FLUSHALL and FLUSHDB would change data, so they get an invalid mode.
            words = name.split() + (["NOSUCHMODE"] if name.startswith("FLUSH") else [])
            reply = wire.do(*words)
            strange = isinstance(reply, Error) and any(text in reply for text in ("unknown command", "unknown subcommand", "not supported yet"))
            holds(not strange, f"{name}: {reply}")


def test_command_lists_exactly_the_documented_ones(cluster):
    top_level = {name.split()[0].lower() for name in documented()}
    with Connection(cluster.resp(1)) as wire:
        listed = {row[0].decode().lower() for row in wire.do("COMMAND")}
        same(wire.do("COMMAND", "COUNT"), len(listed))
        same(sorted(top_level - listed), [])
        holds(all("@" in name for name in listed - top_level), f"not documented: {sorted(listed - top_level)}")


def test_command_finds_the_keys(cluster):
    with Connection(cluster.resp(2)) as wire:
        same(wire.do("COMMAND", "GETKEYS", "MSET", "a", "1", "b", "2"), [b"a", b"b"])
        same(wire.do("COMMAND", "GETKEYS", "RENAME", "a", "b"), [b"a", b"b"])
        same(wire.do("COMMAND", "GETKEYS", "ZUNIONSTORE", "d", "2", "a", "b", "WEIGHTS", "1", "2"), [b"d", b"a", b"b"])
        same(wire.do("COMMAND", "GETKEYS", "LMPOP", "1", "a", "LEFT"), [b"a"])
        same(wire.do("COMMAND", "GETKEYS", "WITH", "a", "linearizable", "DO", "GET", "a"), [b"a"])
        rows = wire.do("COMMAND", "INFO", "get", "mset", "nosuch")
        same(rows[0][:2], [b"get", 2])
        same(rows[0][3:6], [1, 1, 1])
        same(rows[1][3:6], [1, -1, 2])
        same(rows[2], None)


def test_no_other_command_of_redis_is_half_there(cluster):
    names = ["VADD", "ARGET", "DEBUG", "SWAPDB", "MIGRATE"]
    with Connection(cluster.resp(0)) as wire:
        wire.socket.sendall(b"".join(encode([name, "a", "b", "c"]) for name in names))
        for name in names:
            refusal(wire.read().value(), f"ERR not supported yet: {name}; ")
