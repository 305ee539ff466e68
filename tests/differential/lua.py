"""Scenarios for Lua itself (values, errors, libraries) and for the commands that manage scripts and functions."""

import hashlib
from random import Random

from .batches import transaction
from .command import Command, command
from .episode import Episode

NUMBERS = ("0", "1", "-7", "3.99", "-0.5", "255", "1e14", "2^31", "2^53", "0.1", "1/3")
STRINGS = ("''", "'a'", "'10'", "'two words'", r"'\255\0x'", r"'tab\t\"/'", "'é'", "ARGV[1]", "KEYS[1]")
JSON = (
    "[1,2.5,null]",
    '{"a":{"b":[]}}',
    '"\\u00e9\\n"',
    "1e3",
    "true",
    '"\\255"',
    "[1,",
    "",
    "nul",
    "{}",
    " [ ] ",
    "-0",
    '{"a":1}x',
)
CALLS = (
    "'GET', KEYS[1]",
    "'SET', KEYS[1], ARGV[1]",
    "'SET', KEYS[1], 1.5",
    "'SET', KEYS[1], 1e14",
    "'SET', KEYS[1], {}",
    "'INCR', KEYS[1]",
    "'LPUSH', KEYS[1], 'a'",
    "'TYPE', KEYS[1]",
    "'MGET', KEYS[1], KEYS[2]",
    "'APPEND', KEYS[2], 7",
    "'GET'",
    "'NOSUCHCOMMAND'",
    "'MULTI'",
    "",
)
# In these, N is a number, S a string, V any value, T a value without dictionaries, J a JSON text and C the arguments of a call.
EXPRESSIONS = (
    "<V>",
    "<V>",
    "{<V>, <V>}",
    "redis.call(<C>)",
    "redis.pcall(<C>)",
    "type(redis.pcall(<C>))",
    "{pcall(redis.call, <C>)}",
    "type(select(2, pcall(redis.call, <C>)))",
    "redis.error_reply(<S>)",
    "redis.error_reply('WRONG thing')",
    "redis.status_reply('fine')",
    "redis.sha1hex(<S>)",
    "error('boom')",
    "error({err = 'MY error'})",
    "{pcall(error, 'boom')}",
    "undefined_name",
    "<N> + {}",
    "tostring(<N>)",
    "<S> .. <N>",
    "tonumber(<S>)",
    "cjson.encode(<T>)",
    "cjson.encode({name = <T>})",
    "cjson.decode(<J>)",
    "cjson.encode(cjson.decode(<J>))",
    "type(select(2, pcall(cjson.decode, <J>)))",
    "cmsgpack.pack(<T>)",
    "cmsgpack.unpack(cmsgpack.pack(<T>))",
    "struct.pack('>I2i4', 258, -7)",
    "{struct.unpack('<dc0', struct.pack('<d', 1) .. 'x')}",
    "struct.size('!8bi8d')",
    "bit.tohex(bit.bxor(255, 2^31))",
    "bit.lshift(1, 31)",
    "string.format('%5.2f %s %q', <N>, 'a', <S>)",
    "{string.find(<S>, '(%a+)%s*')}",
    "{string.gsub(<S>, '%w', '%0%0')}",
    "table.concat({<N>, <S>}, ',')",
    "math.floor(<N>)",
)


def fill(random: Random, template: str, depth: int = 0) -> str:
    head, found, tail = template.partition("<")
    if not found:
        return template
    if tail[1:2] != ">":
        return head + found + fill(random, tail, depth)
    plain = ["<N>", "<S>", "true", "false"] + (["{}", "{<T>, <T>}"] if depth < 2 else [])
    typed = [
        "nil",
        "{ok = 'fine'}",
        "{err = 'MY error'}",
        "{double = <N>}",
        "{big_number = '12345678901234567890'}",
        "{set = {a = true}}",
    ]
    typed += ["{verbatim_string = {format = 'txt', string = <S>}}"] + (
        ["{map = {a = <T>}}", "{<V>, <V>, <V>}"] if depth < 2 else []
    )
    choices = {"N": NUMBERS, "S": STRINGS, "C": CALLS, "T": plain, "V": plain + typed, "J": [f"[==[{text}]==]" for text in JSON]}
    return head + fill(random, random.choice(choices[tail[0]]), depth + 1) + fill(random, tail[2:], depth)


def body(random: Random) -> str:
    """Leading newlines vary the line number in error messages."""
    return (
        "\n" * random.randrange(3)
        + random.choice(("", "", "redis.setresp(3) "))
        + "return "
        + fill(random, random.choice(EXPRESSIONS))
    )


def invoke(episode: Episode, name: str, target: str) -> Command:
    arguments = episode.generator.expand("2 (str | num) str value")
    return command(name, target, *arguments.argv, keys=arguments.keys)


def library(name: str, code: str, read_only: bool) -> str:
    flags = "'no-writes'" if read_only else ""
    fields = f"function_name = '{name}_f', flags = {{{flags}}}, callback = function(KEYS, ARGV) {code} end"
    return f"#!lua name={name}\nredis.register_function{{{fields}}}"


def values(episode: Episode) -> None:
    random = episode.random
    for _ in range(random.randint(1, 8)):
        code, name = body(random), random.choice(("EVAL", "EVAL", "EVAL", "EVAL_RO", "FCALL"))
        if name == "FCALL":
            episode.run(episode.client(), command("FUNCTION", "LOAD", "REPLACE", library("values", code, False)))
        episode.run(episode.client(), invoke(episode, name, "values_f" if name == "FCALL" else code))
        episode.resynchronize()


def management(episode: Episode) -> None:
    random, expand = episode.random, episode.generator.expand
    for _ in range(random.randint(4, 12)):
        code = random.choice(
            ("return 1", "return ARGV[1]", "return redis.call('EXISTS', KEYS[1], KEYS[2])", "return {KEYS[2], 2}")
        )
        sha, name = hashlib.sha1(code.encode()).hexdigest(), random.choice(("one", "two"))
        choices = [
            command("SCRIPT", "LOAD", code),
            command("SCRIPT", "LOAD", code),
            command("SCRIPT", "EXISTS", sha, "0" * 40),
            invoke(episode, "EVALSHA", random.choice((sha, sha.upper(), "0"))),
            invoke(episode, "EVALSHA_RO", sha),
            command("EVAL", "return 0", random.choice(("-1", "1", "x"))),
            command("FUNCTION", "LOAD", *expand("[REPLACE]").argv, library(name, code, random.random() < 0.5)),
            command("FUNCTION", "LOAD", "REPLACE", library(name, code, random.random() < 0.5)),
            command(
                "FUNCTION", "LOAD", random.choice(("return 1", "#!lua name=empty\nlocal a = 1", "#!other name=x\n", "#!lua\n"))
            ),
            command("FUNCTION", "DELETE", name),
            invoke(episode, "FCALL", f"{name}_f"),
            invoke(episode, "FCALL_RO", f"{name}_f"),
            expand("FUNCTION LIST [LIBRARYNAME ('one | 't*)] [WITHCODE]"),
            expand("(FUNCTION STATS | FUNCTION KILL | SCRIPT KILL)"),
            expand("(SCRIPT FLUSH | FUNCTION FLUSH) [SYNC | ASYNC | 'x]"),
        ]
        chosen = random.choice(choices)
        # A discarded SCRIPT LOAD stays in the cache of its node.
        if chosen.name not in ("SCRIPT FLUSH", "SCRIPT LOAD") and random.random() < 0.3:
            transaction(episode, episode.client(), [expand("ECHO value"), chosen, expand("SET str value")], ())
        else:
            episode.run(episode.client(), chosen)
        episode.resynchronize()


def dump(episode: Episode) -> None:
    """Each server must restore the other's libraries. Only one name can conflict, because the order of a payload is unspecified."""
    random, client = episode.random, episode.client()
    loads = [command("FUNCTION", "LOAD", library(name, "return 1", False)) for name in ("one", "two")]
    episode.run(client, command("FUNCTION", "FLUSH"), *loads)
    (ours,) = episode.run(client, command("FUNCTION", "DUMP"))
    payload = random.choice((ours.data, ours.data, ours.data[:-1], client.redis.require("FUNCTION", "DUMP").data))
    other = library(random.choice(("two", "three")), "return 2", True)
    episode.run(client, command("FUNCTION", "FLUSH"), command("FUNCTION", "LOAD", random.choice((other, other.replace("name=t", "name=other_t")))))
    policy = episode.generator.expand("[FLUSH | APPEND | REPLACE | REPLACE | 'x]").argv
    episode.run(client, command("FUNCTION", "RESTORE", payload, *policy))
    episode.run(episode.client(), command("FUNCTION", "LIST", "WITHCODE"), command("FCALL", "two_f", 0), command("FUNCTION", "FLUSH"))
