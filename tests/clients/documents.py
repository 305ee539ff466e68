"""JSON documents in the features that work on keys of any type, with unchanged redis-py."""

import json
import tempfile
from contextlib import contextmanager

from tests.lab import Connection, output, quartet_binary

from .expect import holds, refused, same
from .http_commands import post
from .s3_backups import started
from .watches import connect, present, read, summary

CART = {"owner": "Zoë", "total": 2.0, "items": [{"name": "tea"}], "id": 2**64 - 1}
TEXT = json.dumps(CART, ensure_ascii=False, separators=(",", ":"))
# These are in several shards.
SPREAD = [f"doc:spread:{number}" for number in range(6)]


@contextmanager
def notifications(client, pattern):
    client.config_set("notify-keyspace-events", "Kd")
    try:
        with client.pubsub(ignore_subscribe_messages=True) as subscriber:
            subscriber.psubscribe(pattern)
            subscriber.get_message(timeout=60)
            yield (message["data"] for message in subscriber.listen())
    finally:
        client.config_set("notify-keyspace-events", "")


def test_clients_detect_the_commands(cluster):
    client = connect(cluster, 0)
    same([(it["name"], it["ver"]) for it in client.module_list()], [("ReJSON", 20800)])
    same([(it["name"], it["ver"]) for it in client.info("modules")["modules"]], [("ReJSON", 20800)])
    holds("json.set" in client.acl_cat("json"), "the category lacks JSON.SET")
    with Connection(cluster.resp(0)) as wire:
        same(wire.do("HELLO", 3)[b"modules"], wire.do("MODULE", "LIST"))


def test_a_level_error_blames_the_path(cluster):
    refused("with these arguments", connect(cluster, 0).execute_command, "JSON.SET@causal", "doc:deep", "$.a.b", 1)


def test_documents_of_several_shards_are_set_together(cluster):
    client = connect(cluster, 1)
    client.json().mset([(key, "$", {"n": number}) for number, key in enumerate(SPREAD)])
    client.expire(SPREAD[0], 1000)
    refused("does not exist", client.json().mset, [(SPREAD[0], "$.n", 9), (SPREAD[5], "$.a.b", 9)])
    client.json().mset([(SPREAD[0], "$.m", 1), (SPREAD[5], "$.m", 1)])
    holds(client.ttl(SPREAD[0]) > 0, "JSON.MSET has removed an expiry")
    for level in ("linearizable", "sequential", "causal"):
        same(client.execute_command(f"JSON.MGET@{level}", *SPREAD, "doc:absent", ".n"), [*"012345", None])


def test_transactions_and_scripts_get_the_replies_of_their_protocol(cluster):
    script = """
        redis.setresp(tonumber(ARGV[1]))
        return {redis.call('JSON.NUMINCRBY', KEYS[1], '$', 1), redis.call('JSON.MGET', KEYS[1], KEYS[2], '.')}"""
    for protocol, replies in [(2, ["[2]", "[3]"]), (3, [[2], [3]])]:
        client, keys = connect(cluster, 2, protocol=protocol), [f"doc:{protocol}:a", f"doc:{protocol}:b"]
        transaction = client.pipeline()
        for key in keys:
            transaction.execute_command("JSON.SET", key, "$", 1).execute_command("JSON.NUMINCRBY", key, "$", 1)
        same(transaction.execute(), ["OK", replies[0]] * 2)
        same(client.eval(script, 2, *keys, protocol), [replies[1], ["3", "2"]])


def test_a_change_reaches_watches_and_subscribers(cluster):
    client, stream = connect(cluster, 0), "__change__:doc:watched"
    position = present(client, stream)
    with notifications(client, "__keyspace@0__:doc:watched") as events, client.pipeline() as transaction:
        client.json().set("doc:watched", "$", [])
        transaction.watch("doc:watched")
        client.json().arrappend("doc:watched", "$", 1)
        transaction.multi()
        refused("Watched variable changed", transaction.set("doc:unwritten", 1).execute)
        same([next(events), next(events)], ["json.set", "json.arrappend"])
    changes = []
    while len(changes) < 2:
        changes += read(client, stream, changes[-1][0] if changes else position, block=0)
    same(summary(changes[1][1]), ("doc:watched", "json.arrappend", "ReJSON-RL", "[1]"))


def test_a_document_is_read_over_http_and_by_the_command_line(cluster):
    same(post(cluster, ["JSON.SET", "doc:shown", "$", json.dumps(CART, indent=2)]).json, {"result": "OK"})
    same(post(cluster, ["JSON.GET", "doc:shown", "$.items[*].name"], node=1).json, {"result": '["tea"]'})
    same(output(quartet_binary(), "get", "doc:shown", "--at", cluster.nodes[0]["resp"]).strip(), TEXT)
    same(output(quartet_binary(), "get", "--prefix", "doc:shown", "--at", cluster.nodes[0]["resp"]), f"doc:shown\t{TEXT}\n")


def test_a_document_survives_every_way_of_copying_it(cluster):
    client, at = connect(cluster, 0), ("--at", cluster.nodes[0]["resp"])
    client.json().set("doc:copied", "$", CART)
    client.pexpireat("doc:copied", 4_102_444_800_000)

    def check(key, expiry=4_102_444_800_000):
        same([client.execute_command("JSON.GET@linearizable", key), client.pexpiretime(key)], [TEXT, expiry])

    client.restore("doc:restored", 0, client.dump("doc:copied"))
    check("doc:restored", -1)
    client.copy("doc:copied", "doc:copy")
    check("doc:copy")
    with tempfile.TemporaryDirectory() as directory:
        lines = output(quartet_binary(), "export", *at).splitlines()
        with open(f"{directory}/lines", "w") as file:
            file.writelines(f"{line}\n" for line in lines if '"doc:copied"' in line)
        client.set("doc:copied", "replaced")
        output(quartet_binary(), "import", f"{directory}/lines", *at)
        check("doc:copied")
        output(quartet_binary(), "backup", f"{directory}/backup", *at)
        output(quartet_binary(), "restore", f"{directory}/backup", "--data", f"{directory}/data")
        with started(f"{directory}/data") as restored:
            same(restored.do("JSON.GET", "doc:copied"), TEXT.encode())
