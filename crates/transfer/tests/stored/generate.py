"""Regenerates the fixtures that a real server writes.

    python3 -m crates.transfer.tests.stored.generate redis-8.8 PATH/TO/redis-server
    python3 -m crates.transfer.tests.stored.generate valkey-9.1 PATH/TO/valkey-server

NAME.rdb has the data after all commands. NAME.aof has the same data: a preamble with the result of
BEFORE, and then the commands that the server logged for AFTER. NAME.dump has a line for each key of
database 0, with its name and its DUMP payload in base64.
"""

import base64
import shlex
import sys
import tempfile
from pathlib import Path

from tests.lab import Connection, start_redis, wait_for

# The first of January 2100.
LATE = 4102444800000
LONG = "x" * 70

BEFORE = f"""
SET string text PXAT {LATE}
SET counter 1
SET gone 1
RPUSH list a 1 b
SADD set:packed a b
SADD set:numbers 1 -70000
SADD set:table a {LONG}
ZADD zset:packed 1.5 a -inf b
ZADD zset:table 0.1 {LONG}
HSET hash:packed name ann code 1
HSET hash:table name {LONG} code 1
HPEXPIREAT hash:packed {LATE} FIELDS 1 code
HPEXPIREAT hash:table {LATE} FIELDS 1 code
XADD stream:empty 5-5 f v
XDEL stream:empty 5-5
XADD stream 1-1 f a
XADD stream 2-1 f b
XADD stream 3-1 g c
XADD stream 4-1 f d
XGROUP CREATE stream readers 0
XREADGROUP GROUP readers ann COUNT 2 STREAMS stream >
XGROUP CREATECONSUMER stream readers idle
XTRIM stream MAXLEN 3
FUNCTION LOAD "#!lua name=first\\nredis.register_function('one', function() return 1 end)"
FUNCTION LOAD "#!lua name=deleted\\nredis.register_function('two', function() return 2 end)"
SELECT 3
SET third 3
SELECT 5
SET flushed 5
SELECT 0
"""

ONLY_REDIS = f"""
ARSET array 0 short 1 3.5 {LONG}
ARINSERT array:inserted a -7
VADD vectors VALUES 2 1 2 element
XADD stream:producers IDMP producer message * f v
XADD stream:released 1-1 f v
XGROUP CREATE stream:released readers 0
XREADGROUP GROUP readers ann STREAMS stream:released >
XNACK stream:released readers FAIL IDS 1 1-1
"""

AFTER = f"""
INCR counter
DEL gone
MULTI
LMOVE list list:moved LEFT RIGHT
SUNIONSTORE set:union set:packed set:numbers
EXEC
EVAL "redis.call('set', KEYS[1], 'by a script')" 1 scripted
HINCRBYFLOAT hash:packed code 0.5
HSETEX hash:new PXAT {LATE} FIELDS 2 a 1 b 2
HGETDEL hash:new FIELDS 1 a
MSETEX 2 m1 1 m2 2 PXAT {LATE}
XREADGROUP GROUP readers bob STREAMS stream >
XDEL stream 4-1
FUNCTION DELETE deleted
FUNCTION LOAD "#!lua name=second\\nredis.register_function('three', function() return 3 end)"
COPY string copy DB 3
SET moved 1
MOVE moved 3
SWAPDB 3 4
SELECT 5
FLUSHDB
SELECT 0
"""


def run(server: Connection, commands: str) -> None:
    for line in commands.strip().splitlines():
        server.require(*(word.replace("\\n", "\n") for word in shlex.split(line)))


def main(name: str, program: str) -> None:
    here = Path(__file__).parent
    with tempfile.TemporaryDirectory() as directory:
        data = Path(directory)
        with start_redis(program, "--dir", data, "--appendfsync", "always", "--save", "") as address, Connection(address) as server:
            run(server, BEFORE + (ONLY_REDIS.lstrip() if name.startswith("redis") else ""))
            server.run("CONFIG SET appendonly yes")
            wait_for("the preamble", lambda: server.info("persistence", "aof_rewrite_in_progress") == "0")
            run(server, AFTER)
            server.run(["RESTORE", "restored", 0, server.run("DUMP stream")], "SAVE")
            payloads = [key + b" " + base64.b64encode(server.run(["DUMP", key])) + b"\n" for key in sorted(server.run("KEYS *"))]
        parts = [*data.glob("appendonlydir/*.base.rdb"), *data.glob("appendonlydir/*.incr.aof")]
        (here / f"{name}.aof").write_bytes(b"".join(part.read_bytes() for part in parts))
        (here / f"{name}.rdb").write_bytes((data / "dump.rdb").read_bytes())
        (here / f"{name}.dump").write_bytes(b"".join(payloads))


if __name__ == "__main__":
    main(*sys.argv[1:])
