"""Commands over HTTP, as docs/reference/http.md describes them. The differential test compares their replies with Redis."""

import json
import subprocess

from tests.lab import SHARDS, Connection, DevCluster, quartet_binary

from .expect import holds, same, wait_until
from .http_client import ask


def post(cluster, body, route="", node=0, **headers):
    text = body if isinstance(body, str) else json.dumps(body)
    answer = ask(cluster.http(node), "POST", f"/redis{route}", text, **{"Content_Type": "application/json", **headers})
    answer.json = json.loads(answer.body)
    return answer


def test_a_causal_write_is_read_at_another_node_with_the_echoed_token(cluster):
    token = ""
    for count in range(1, 31):
        written = post(cluster, ["HINCRBY", "http:cart", "apples", 1], node=count, Consistency="causal", upstash_sync_token=token)
        same((written.json, written.headers["Consistency"]), ({"result": count}, "causal"))
        token = written.headers["upstash-sync-token"]
        read = post(cluster, ["HGET", "http:cart", "apples"], node=count + 1, Consistency="causal", upstash_sync_token=token)
        same(read.json, {"result": str(count)})


def test_the_writes_of_a_pipeline_share_batches(cluster):
    def batched():
        lines = [line for node in range(3) for line in ask(cluster.http(node), "GET", "/metrics").body.splitlines()]
        return sum(float(line.split()[1]) for line in lines if line.startswith(b"quartet_sequencer_requests_total"))

    before = batched()
    written = post(cluster, [["INCR", f"http:many:{number}"] for number in range(300)], "/pipeline")
    same(written.json, [{"result": 1}] * 300)
    read = post(cluster, ["GET", "http:many:299"], node=1, Consistency="causal", upstash_sync_token=written.headers["upstash-sync-token"])
    same(read.json, {"result": "1"})
    wait_until(lambda: (batched() > before) == (SHARDS > 1))


def test_a_number_keeps_all_its_digits(cluster):
    same(post(cluster, '["INCRBY","command:large",9007199254740993]').body, b'{"result":9007199254740993}')


def test_an_idempotency_key_applies_a_write_once(cluster):
    for node in range(3):
        same(post(cluster, ["INCR", "command:once"], node=node, Idempotency_Key='"first"').json, {"result": 1})
    for node in range(3):
        both = post(cluster, [["INCR", "command:once"], ["INCR", "{command:once}other"]], "/multi-exec", node, Idempotency_Key='"second"')
        same(both.json, [{"result": 2}, {"result": 1}])
    same(post(cluster, ["DECR", "command:once"], Idempotency_Key='"first"').problem(), "reused")
    same(post(cluster, [["INCR", "command:once"]], "/multi-exec", Idempotency_Key='"second"').problem(), "reused")
    same(post(cluster, [["INCR", "command:once"]] * 2, "/pipeline", Idempotency_Key='"third"').problem(), "bad_idempotency_key")


def test_a_bad_body_runs_nothing(cluster):
    write = '[["SET","http:never",1],'
    for rest in ('["GET"', "[]]", '"PING"]', '["PING"]] x', '["PING"],' * 1_100_000 + '["PING"]]'):
        answer = post(cluster, write + rest, "/pipeline")
        holds(answer.status in (400, 413) and answer.json["error"], f"{rest[:20]}: {answer.status}")
    same(post(cluster, write + '["PING"]]', "/pipeline", Content_Type="text/plain").status, 415)
    same(post(cluster, write + '["PING"]]', "/pipeline", Origin="https://other.test").status, 403)
    same(post(cluster, ["EXISTS", "http:never"]).json, {"result": 0})


def test_a_level_suffix_aborts_a_transaction(cluster: DevCluster) -> None:
    for name in ("INCRBY@linearizable", "INCRBY@strong"):
        answer = post(cluster, [["DECRBY", "http:from", 10], [name, "http:to", 10]], "/multi-exec")
        holds(answer.status == 400 and "consistency level" in answer.json["error"], f"{name}: {answer.status} {answer.json}")
    same(post(cluster, ["EXISTS", "http:from", "http:to"]).json, {"result": 0})


def test_an_invalid_argument_fails_only_its_command_in_a_pipeline(cluster):
    body = '[["SET","http:beside",1],["GET",null],["GET",["k"]],["GET","http:beside"]]'
    same([next(iter(each)) for each in post(cluster, body, "/pipeline").json], ["result", "error", "error", "result"])
    same(post(cluster, body, "/multi-exec").status, 400)
    raw = ask(cluster.http(0), "POST", "/redis", '["GET","http:beside"]', Content_Type="application/json", Upstash_Response_Format="resp2")
    same(raw.body, b"$1\r\n1\r\n")


def test_no_command_blocks_or_changes_the_connection(cluster):
    same(post(cluster, ["BLPOP", "http:no-list", 0]).json, {"result": None})
    for line in ("AUTH a b", "HELLO 3", "SELECT 1", "MULTI", "WATCH k", "SUBSCRIBE c", "MONITOR"):
        same((line, post(cluster, line.split()).status), (line, 400))


def test_a_restricted_user_gets_the_denials_of_the_redis_protocol(cluster):
    script = "return redis.call('GET', 'secret')"
    commands = [["GET", "secret"], ["DEL", "shop:1"], ["MGET", "shop:1", "secret"], ["PUBLISH", "news", "x"], ["EVAL", script, "0"]]
    login = {"Authorization": "Bearer shop:pass:word"}
    with Connection(cluster.resp(0)) as admin, Connection(cluster.resp(0)) as shop:
        admin.do("ACL", "SETUSER", "shop", "on", ">pass:word", "~shop:*", "+@read", "+eval", "+publish", "+hotkeys")
        try:
            shop.do("AUTH", "shop", "pass:word")
            denials = [str(shop.do(*command)) for command in commands]
            holds(all("permission" in denial for denial in denials), denials)
            same([post(cluster, command, **login).json["error"] for command in commands], denials)
            same(post(cluster, commands, "/pipeline", **login).json, [{"error": denial} for denial in denials])
            admin.do("HOTKEYS", "START", "METRICS", "1", "NET")
            post(cluster, [["GET", "secret"], ["GET", "shop:1"]], "/pipeline", node=1)
            admin.do("HOTKEYS", "STOP")
            same(sorted(post(cluster, ["HOTKEYS", "GET"]).json["result"][0][-1][::2]), ["secret", "shop:1"])
            same(post(cluster, ["HOTKEYS", "GET"], **login).json["result"][0][-1][::2], ["shop:1"])
        finally:
            admin.do("ACL", "DELUSER", "shop")


def test_node_scope_hides_no_key_from_http_or_the_command_line(cluster):
    keys = sorted(f"scope:{number}" for number in range(60))
    post(cluster, [["SET", key, 1] for key in keys], "/pipeline")
    with Connection(cluster.resp(0)) as wire:
        follower = json.loads(wire.do("QUARTET", "WHERE", keys[0]))["leader"] % 3
    with Connection(cluster.resp(follower)) as wire:
        wire.do("CONFIG", "SET", "cluster-node-scope", "yes")
        try:
            wait_until(lambda: len(wire.do("KEYS", "scope:*")) < len(keys))
            same(sorted(post(cluster, ["KEYS", "scope:*"], node=follower).json["result"]), keys)
            exported = subprocess.check_output([quartet_binary(), "export", "--at", cluster.nodes[follower]["resp"]], stderr=subprocess.DEVNULL)
            same(exported.count(b'"scope:'), len(keys))
        finally:
            for node in range(3):
                post(cluster, ["CONFIG", "SET", "cluster-node-scope", "no"], node=node)
