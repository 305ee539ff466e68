"""Scenarios that run generated commands one by one, in a pipeline, in a transaction or in a script."""

import hashlib
from dataclasses import replace

from tests.lab import Argv, Reply, words

from .clients import Client
from .command import Command, command
from .episode import Episode

# ARGV holds the protocol for `redis.setresp`, then each command preceded by its length.
INTERPRETER = """
redis.setresp(tonumber(ARGV[1]))
local replies, at = {}, 2
while at <= #ARGV do
  local length = tonumber(ARGV[at])
  local reply = redis.pcall(unpack(ARGV, at + 1, at + length))
  if reply == nil then reply = {ok = 'nil'} end
  replies[#replies + 1] = reply
  at = at + length + 1
end
return replies
"""
LIBRARY = f"#!lua name=interpreter\nredis.register_function('interpret', function(KEYS, ARGV) {INTERPRETER} end)"
# What the interpreter returns for Lua's nil, which would end the array.
LUA_NIL = Reply("+", b"nil")


def plain(episode: Episode) -> None:
    for each in episode.generator.commands(8):
        episode.run(episode.client(), each)
        episode.resynchronize()


def pipeline(episode: Episode) -> None:
    commands = episode.generator.commands(40)
    episode.run(episode.client("pipeline"), *commands)
    if episode.random.random() < 0.3:
        episode.check_keys(*commands)


def multi(episode: Episode) -> None:
    transaction(episode, episode.client("multi"), episode.generator.commands(10), ())


def watch(episode: Episode) -> None:
    """Some client, perhaps the watching one, runs commands between WATCH and MULTI."""
    client, generator = episode.client("multi"), episode.generator
    watching = generator.expand("WATCH key...")
    episode.run(client, watching)
    between = generator.commands(3)
    reads = [words(name, key) for key in watching.keys for name in ("DUMP", "PEXPIRETIME")]
    before = client.redis.pipeline(reads)
    episode.run(episode.client("pipeline"), *between)
    client = replace(client, context=replace(client.context, watched_unchanged=client.redis.pipeline(reads) == before))
    if episode.random.random() < 0.1:
        episode.run(client, command("UNWATCH"))
    transaction(episode, client, generator.commands(4), watching.keys, tuple(between))


def transaction(
    episode: Episode, client: Client, commands: list[Command], watched: tuple[bytes, ...], between: tuple[Command, ...] = ()
) -> None:
    keys = tuple(key for each in commands for key in each.keys)
    client = client.in_mode("multi")
    checker, context = episode.checker, client.context
    end = command("EXEC" if episode.random.random() < episode.exec_share else "DISCARD", keys=keys + watched)
    begun, *queued, result = client.quartet.pipeline([words("MULTI"), *(each.argv for each in commands), end.argv])
    if episode.is_rejected(result, queued):
        checker.statistics.not_applied += 1
        client.redis.require("UNWATCH")
        return
    replies = list(result.items) if len(result.items) == len(commands) else None
    references = episode.references(commands, replies)
    asked = [argv for each in references for argv in each.commands]
    redis_begun, *redis_queued, redis_result = client.redis.pipeline([words("MULTI"), *asked, end.argv])

    checker.check(command("MULTI"), context, redis_begun, begun)
    if replies and len(redis_result.items) == len(asked):
        checker.record(end, context)
        episode.compare(client, commands, references, list(redis_result.items), replies)
        return
    # At least one server did not run the transaction.
    remaining = iter(redis_queued)
    for each, reference, reply in zip(commands, references, queued, strict=True):
        expected = [next(remaining) for _ in reference.commands]
        rejected = len(expected) == 1 and expected[0].is_error
        checker.check(each, context, reference.expected(expected).reply if rejected else expected[-1], reply)
    if any(reply.is_error for reply in queued) != any(reply.is_error for reply in redis_queued):
        # The difference has been checked above, and this is its consequence.
        checker.record(end, context)
    else:
        touching = tuple(each for each in between if not set(watched).isdisjoint(each.keys))
        checker.check(end, replace(context, since_watch=touching), redis_result, result)
    if redis_result != result:
        for each in commands:
            checker.distrust(each)


def script(episode: Episode) -> None:
    interpret(episode, episode.generator.commands(10))


def script_resp3(episode: Episode) -> None:
    interpret(episode, episode.generator.commands(10), 3)


def interpret(episode: Episode, commands: list[Command], protocol: int = 2) -> None:
    """Runs the commands in a script. `protocol` is that of the replies which the script sees."""
    checker = episode.checker
    keys = tuple(dict.fromkeys(key for each in commands for key in each.keys))
    node, database, client_protocol = episode.place()
    client = episode.clients.get(node, database, max(protocol, client_protocol)).in_mode("script")
    # Scripts may use keys that they do not declare.
    declared = keys if episode.random.random() < 0.8 else keys[:1]
    match episode.random.choice(("EVAL", "EVALSHA", "FCALL")):
        case "EVAL":
            head = words("EVAL", INTERPRETER)
        case "EVALSHA":
            episode.run(episode.client(), command("SCRIPT", "LOAD", INTERPRETER))
            head = words("EVALSHA", hashlib.sha1(INTERPRETER.encode()).hexdigest())
        case _:
            episode.run(episode.client(), command("FUNCTION", "LOAD", "REPLACE", LIBRARY))
            head = words("FCALL", "interpret")

    def invocation(calls: list[Argv]) -> Argv:
        return words(*head, len(declared), *declared, protocol, *(word for argv in calls for word in words(len(argv), *argv)))

    whole = Command(invocation([each.argv for each in commands]), keys)
    result = client.quartet.call(*whole.argv)
    if episode.is_rejected(result):
        checker.statistics.not_applied += 1
        return
    replies = without_lua_nil(result) if len(result.items) == len(commands) else None
    references = episode.references(commands, replies)
    asked = [argv for each in references for argv in each.commands]
    redis_result = client.redis.call(*invocation(asked))
    if replies and len(redis_result.items) == len(asked):
        checker.record(Command(head[:1]), client.context)
        episode.compare(client, commands, references, without_lua_nil(redis_result), replies)
        return
    checker.check(whole, client.context, redis_result, result)
    for each in commands:
        checker.distrust(each)


def without_lua_nil(result: Reply) -> list[Reply]:
    return [Reply("_") if reply == LUA_NIL else reply for reply in result.items]
