"""Change streams with unchanged redis-py, redis-cli and curl."""

import json
import subprocess
from contextlib import contextmanager

import redis

from .expect import holds, refused, same
from .redis_cli import run

# Only a failing test waits this long.
LIMIT_S = 60
LAST_OF_GROUP = 2**32 - 1


def connect(cluster, node, kind=redis.Redis, protocol=2):
    host, port = cluster.resp(node)
    return kind(host=host, port=port, protocol=protocol, decode_responses=True, socket_timeout=LIMIT_S)


def present(client, stream):
    return client.xinfo_stream(stream)["last-generated-id"]


def read(client, stream, position, **options):
    """The entries of one XREAD, whose shape in redis-py depends on the protocol."""
    reply = client.xread({stream: position}, **options)
    if not reply:
        return []
    return reply[stream][0] if isinstance(reply, dict) else dict(reply)[stream]


def summary(change):
    return change["key"], change["event"], change["type"], change.get("value")


def check_resuming(cluster, prefix, **options):
    """Reads each change with another client, from the ID of the one before."""
    clients = [connect(cluster, node, **options) for node in range(3)]
    writer, stream, text, fields = clients[0], f"__changes__:{prefix}", f"{prefix}text", f"{prefix}fields"
    writer.set(text, "before")
    position = present(writer, stream)
    writer.set(text, "after")
    writer.set(f"outside:{prefix}", "v")
    writer.hset(fields, "f", "v")
    writer.delete(text)
    wanted = [(text, "set", "string", "after"), (fields, "hset", "hash", None), (text, "del", "none", None)]
    for client, expected in zip(clients, wanted, strict=True):
        [(position, change)] = read(client, stream, position, count=1, block=0)
        same(summary(change), expected)
    same(read(writer, stream, position), [])
    refused("TOOOLD", read, writer, stream, "0")


def test_redis_py_resumes_with_resp2(cluster):
    check_resuming(cluster, "watch:resp2:")


def test_redis_py_resumes_with_resp3(cluster):
    check_resuming(cluster, "watch:resp3:", protocol=3)


def test_redis_py_resumes_in_cluster_mode(cluster):
    check_resuming(cluster, "watch:cluster:", kind=redis.RedisCluster)


def test_count_does_not_split_a_transaction_across_shards(cluster):
    client, stream = connect(cluster, 0), "__changes__:watch:multi:"
    keys = [f"watch:multi:{number}" for number in range(5)]
    position = present(client, stream)
    transaction = client.pipeline(transaction=True)
    for key in keys:
        transaction.set(key, "v")
    transaction.execute()
    entries = read(connect(cluster, 1), stream, position, count=1, block=0)
    same(sorted(change["key"] for _, change in entries), keys)
    ends = [int(position.split("-")[1]) & LAST_OF_GROUP == LAST_OF_GROUP for position, _ in entries]
    same(ends, [False] * 4 + [True])


def test_redis_cli_reads_the_history_of_one_key(cluster):
    def cli(node, *words):
        return json.loads(run("redis-cli", cluster, node, "--json", *words))

    cli(0, "XINFO", "STREAM", "__change__:watch:cli")
    cli(1, "MSET", "watch:cli", "v", "watch:cli:longer", "w")
    [(_, fields)] = cli(2, "XRANGE", "__change__:watch:cli", "-", "+")
    change = dict(zip(fields[::2], fields[1::2], strict=True))
    same(summary(change), ("watch:cli", "set", "string", "v"))
    described, absent = cli(0, "DESCRIBE", "watch:cli", "watch:cli:absent")
    same((described["version"], absent), (change["version"], None))


def parse_events(lines):
    """Yields the fields of each server-sent event, except those that report only progress."""
    fields = {}
    for line in lines:
        name, _, value = line.rstrip("\n").partition(": ")
        fields[name] = value
        if line == "\n":
            if fields.get("event", "progress") != "progress":
                yield fields
            fields = {}


@contextmanager
def curl(cluster, node, query, *options):
    url = "http://{}:{}/watch?{}".format(*cluster.http(node), query)
    command = ["curl", "-sSN", "--noproxy", "*", "--max-time", str(LIMIT_S), *options, url]
    with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as process:
        try:
            yield parse_events(process.stdout)
        finally:
            process.kill()


def expect_event(events, name, **wanted):
    """Checks the next event's name and these fields of its data. Returns its ID."""
    event = next(events, None)
    holds(event and event["event"] == name, f"found {event!r}, wanted the event {name}")
    data = json.loads(event["data"])
    same({field: data.get(field) for field in wanted}, wanted)
    return event.get("id")


def test_curl_lists_follows_and_resumes(cluster):
    client, key, query = connect(cluster, 0), "watch:curl:k", "prefix=watch:curl:&initial=true"
    client.set(key, "old")
    with curl(cluster, 1, query) as events:
        expect_event(events, "ready", id=None)
        expect_event(events, "change", event="listed", key=key, value="old")
        expect_event(events, "synced")
        client.set(key, "two\n\nlines")
        position = expect_event(events, "change", event="set", value="two\n\nlines")
    client.set(key, b"\xff")
    with curl(cluster, 2, query, "-H", f"Last-Event-ID: {position}") as events:
        expect_event(events, "ready", id=position)
        expect_event(events, "change", event="set", value_base64="/w==")
