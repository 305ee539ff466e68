"""Every form of command runs at its level and in its session."""

import re
from importlib import metadata, resources

import pytest
from redis import AuthenticationError, DataError, ResponseError, WatchError
from support import PORTS, plain

from quartet_client import AsyncQuartet, LevelError, Quartet
from quartet_client._core import command_table
from quartet_client._core.command import Command

FORMS = {
    "keyless": lambda db, key: key.encode() in db.scan_iter(key, 10_000),
    "pipeline": lambda db, key: db.pipeline(False).getdel(key).get(key).execute() == [b"1", None],
    "transaction": lambda db, key: db.pipeline().incr(key).incr(f"{key}2").execute() == [2, 1],
    "script": lambda db, key: db.register_script(f"return redis.call('incr', KEYS[1]) --{key}")([key]) == 2,
    "blocking": lambda db, key: db.blpop([f"{key}2"], 0.01) is None,
    "several slots": lambda db, key: db.rename(key, f"{key}2"),
}


@pytest.mark.parametrize("form", FORMS)
def test_level_and_session_apply(db, key, form):
    db.set(key, 1)
    with pytest.raises(LevelError):
        FORMS[form](db.at("causal"), key)
    with db.session() as session:
        assert FORMS[form](db, key)
        assert session.token


def test_documents_are_edited_at_a_level(db, key):
    documents, weak = db.json(), db.at("causal").json()
    assert weak.set(key, "$", {"total": 0, "items": []})
    assert weak.numincrby(key, "$.total", 2.5) == [2.5]
    with pytest.raises(LevelError):
        weak.arrpop(key, "$.items")
    replies = weak.pipeline().arrappend(key, "$.items", {"n": 1}).get(key, ".items").execute()
    assert replies == [[1], [{"n": 1}]]
    pipeline = db.pipeline()
    pipeline.json().set(key, "$.note", "x")
    assert pipeline.expire(key, 60).execute() == [True, True]
    assert documents.mget([key, f"{key}2"], ".") == [{"total": 2.5, "items": [{"n": 1}], "note": "x"}, None]


def test_weak_writes_of_several_keys(db, key):
    causal, keys = db.at("causal", acks=2), [f"{{{key}}}a", f"{{{key}}}b"]
    assert causal.mset(dict.fromkeys(keys, 1))
    assert causal.pipeline(False).incr(keys[0]).mget(keys).execute() == [2, [b"2", b"1"]]


def test_weak_forms_for_sessions_limits_and_leaderboards(db, key):
    causal, (best, feed, seen, days) = db.at("causal"), (key + suffix for suffix in "zlhb")
    assert causal.set(key, "session") and causal.getex(key, ex=1000) == b"session"
    assert not causal.expire(key, 5, nx=True)
    assert [causal.zadd(best, {"a": score, "b": 1}, gt=True, ch=True) for score in (7, 3)] == [2, 0]
    assert (causal.zremrangebyscore(best, 0, 1), causal.zremrangebyrank(best, 1, -1)) == (1, 0)
    assert causal.rpush(feed, 1, 2, 3) and causal.ltrim(feed, -2, -1)
    assert (causal.pfadd(seen, "a"), causal.setbit(days, 3, 1)) == (1, 0)
    assert (db.zscore(best, "a"), db.lrange(feed, 0, -1)) == (7, [b"2", b"3"])
    assert (db.ttl(key) > 5, db.pfcount(seen), db.getbit(days, 3)) == (True, 1, 1)


def test_a_weak_transaction_has_the_results_and_errors_of_a_strong_one(db, key):
    def results(level, seconds):
        name = f"{key}{level}{seconds}"
        pipe = db.at(level).pipeline().hset(name, "a", 1).incr(name).expire(name, seconds, nx=True)
        return repr(pipe.hgetall(name).execute(raise_on_error=False))

    for seconds in (1000, "soon"):
        assert results("causal", seconds) == results("linearizable", seconds)
    with db.at("causal").pipeline() as pipe, pytest.raises(LevelError, match="WATCH"):
        pipe.watch(key)
        pipe.multi()
        pipe.incr(key).execute()


def test_a_script_can_use_undeclared_keys_of_other_shards(db, key):
    script = "for i = 1, 20 do redis.call('incr', KEYS[1] .. i) end return redis.call('incr', KEYS[1])"
    assert [db.eval(script, 1, key) for _ in range(2)] == [1, 2]
    assert db.get(f"{key}1") == b"2"


def test_a_pipeline_loads_its_scripts_and_can_return_errors(db, key):
    pipe = db.pipeline().set(key, "text").incr(key)
    db.register_script(f"return '{key}'")(client=pipe)
    stored, error, returned = pipe.execute(raise_on_error=False)
    assert (stored, type(error), returned) == (True, ResponseError, key.encode())


def test_watch_aborts_only_its_own_transaction(db, key):
    with db.pipeline() as pipe:
        pipe.watch(key)
        db.set(key, 1)
        assert pipe.get(key) == b"1"
        pipe.multi()
        with pytest.raises(WatchError):
            pipe.incr(key).execute()
        pipe.watch(key)
    db.set(key, 5)
    assert db.pipeline().incr(key).execute() == [6]


def test_an_asyncio_transaction_is_repeated_after_a_conflict(connect_as, key):
    async def double(pipe):
        value = int(await pipe.get(key) or 0)
        if not value:
            plain(PORTS[0]).set(key, 21)
        pipe.multi()
        pipe.incrby(key, value)

    assert connect_as("async-cluster").transaction(double, key) == [42]


def test_nothing_runs_at_another_level(db, key):
    with pytest.raises(LevelError):
        db.at("strong").set(key, 1)
    with pytest.raises(LevelError):
        db.at("strong").pipeline().set(key, 1).execute()
    with pytest.raises(DataError):
        db.execute_command("SET@eventual", key, 1)
    with pytest.raises(DataError):
        db.select(1)
    assert db.get(key) is None


def test_a_failed_login_is_not_an_unknown_outcome(connect_as, key):
    db = connect_as("sync", username="stranger", password="wrong", retry=None)
    with pytest.raises(AuthenticationError):
        db.incr(key)
    with pytest.raises(AuthenticationError):
        next(db.watch(key))


def test_the_command_table_matches_the_node():
    node = plain(PORTS[0], decode_responses=True)
    node.response_callbacks.clear()
    rows = [row for top in node.command() if top[0].endswith("@linearizable") for row in top[9] or [top]]
    names = set()
    for row in filter(lambda row: row[8], rows):
        command = Command(re.split("[@|]", row[0])[0], 1, 2, 3)
        names.add(command.name)
        assert command.may_write == ("readonly" not in row[2]), row
        if not command.name.startswith("xread"):
            assert command.key == (row[3] or row[8][0]["begin_search"]["spec"]["index"] + 1), row
            assert command.blocks == ("blocking" in row[2]), row
    assert names == command_table.READS | command_table.WRITES


def test_the_wheel_is_typed_and_its_first_example_works(capsys):
    assert resources.files("quartet_client").joinpath("py.typed").is_file()
    example = re.search("```python\n(.*?)```", metadata.metadata("quartet-client")["Description"], re.S)[1]
    assert "(7001, 7002, 7003)" in example
    exec(example.replace("(7001, 7002, 7003)", str(list(PORTS))), {})
    assert capsys.readouterr().out.splitlines() == re.findall(r"print.*# (.*)", example)


def test_a_client_of_the_other_kind_is_rejected(connect_as):
    with pytest.raises(TypeError, match="use AsyncQuartet"):
        Quartet(connect_as("async").inner.client)
    with pytest.raises(TypeError, match="use Quartet"):
        AsyncQuartet(plain(PORTS[0]))
