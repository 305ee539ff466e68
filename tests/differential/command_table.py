"""Compares what ACL rules depend on with Redis: the categories and key flags of every shared command.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.command_table

A wrong category or flag makes a rule that was written for Redis grant other rights here. The test also requires that each command
and option that Quartet lacks is rejected by name. `valkey_forms.py` does that for Valkey.
"""

import argparse
import re
from collections.abc import Iterator
from random import Random

from tests.lab import Argv, Connection, Reply, Results, run_suite, show, words

from . import servers
from .generator import Generator, split
from .templates import FAMILIES

# Accepted differences: a pattern for the request, and the reason. An entry that matches nothing fails the test.
EXCEPTIONS = {
    r"COMMAND GETKEYSANDFLAGS SET \S+ .+ IFD?(EQ|NE) .*": "the reply reveals the old value, so Quartet also requires `access`",
    r"COMMAND GETKEYSANDFLAGS DELEX .+ IFD?(EQ|NE) .*": "likewise",
    r"COMMAND GETKEYSANDFLAGS GEORADIUS .* STORE b STORE(DIST)? c": "only the last target is written, but Redis names the first",
    r"COMMAND GETKEYSANDFLAGS S(PUBLISH|SUBSCRIBE|UNSUBSCRIBE) .*": "Quartet lists channels as `not_key`, Redis returns an error",
}
# How often each template of templates.py is expanded, to reach its optional arguments.
EXPANSIONS = 40
# Commands with keys that have no template, and arguments that look like options.
EXAMPLES = (
    *(f"{name} body 2 a b c" for name in ("EVAL", "EVAL_RO", "EVALSHA", "EVALSHA_RO", "FCALL", "FCALL_RO")),
    "EVAL body 0 a",
    "MOVE a 1",
    "RESTORE a 0 payload REPLACE",
    "SSUBSCRIBE a b",
    "SUNSUBSCRIBE a b",
    "WATCH a b",
    "SET a GET",
    "SET GET b",
    "SORT a STORE b STORE c",
    "SORT a BY STORE GET STORE",
    "SORT a GET STORE STORE b",
    "GEORADIUS a 0 0 1 km STORE b",
    "GEORADIUS a 0 0 1 km STOREDIST b",
    "GEORADIUS a 0 0 1 km STORE b STORE c",
    "GEORADIUS a 0 0 1 km STORE b STOREDIST c",
    "GEORADIUSBYMEMBER a STORE 1 km",
    "GEORADIUSBYMEMBER a m 1 km STORE b",
    "XREAD STREAMS STREAMS a 0 0",
    "XREADGROUP GROUP STREAMS STREAMS STREAMS a >",
)
# Commands that have options which Quartet lacks, with `?` in the place of such an option.
WITH_OPTION = {
    "bgsave": "BGSAVE ?",
    "client|kill": "CLIENT KILL ? 1",
    "client|list": "CLIENT LIST ? 1",
    "geosearch": "GEOSEARCH a ? 3 0 0 0 1 1 1",
    "geosearchstore": "GEOSEARCHSTORE a a ? 3 0 0 0 1 1 1",
    "xadd": "XADD a ? p i * f v",
}
# The same for the words that are values of another option.
WITH_VALUE = {"PRIMARY": "TYPE PRIMARY", "YES": "SKIPME YES", "NO": "SKIPME NO"}

# The aspect, the command, what was asked, and the values of Redis and of Quartet.
Comparison = tuple[str, str, str, object, object]


def strings(reply: Reply) -> list[str]:
    return sorted(leaf.decode() for leaf in reply.leaves())


def table(connection: Connection) -> dict[str, Reply]:
    """The COMMAND INFO of every command and subcommand, by names such as `xinfo|stream`."""
    commands = connection.require("COMMAND").items
    return {entry.items[0].data.decode(): entry for command in commands for entry in (command, *command.items[9].items)}


def key_specs(entry: Reply) -> list[tuple[object, ...]]:
    specs = [{name.data: value for name, value in spec.pairs()} for spec in entry.items[8].items]
    return [(strings(spec[b"flags"]), str(spec[b"begin_search"]), str(spec[b"find_keys"])) for spec in specs]


def categories_by_command(connection: Connection) -> dict[str, list[str]]:
    found: dict[str, list[str]] = {}
    for category in strings(connection.require("ACL", "CAT")):
        for name in strings(connection.require("ACL", "CAT", category)):
            found.setdefault(name, []).append(category)
    return found


def keys_and_flags(reply: Reply) -> object:
    return "no keys" if reply.is_error else [(key.items[0].data, strings(key.items[1])) for key in reply.items] or "no keys"


def samples() -> list[Argv]:
    found = [words(*example.split()) for example in EXAMPLES]
    for name, family in FAMILIES.items():
        generator = Generator(Random(1), [name])
        found += [generator.expand(split(template)[2]).argv for template in family.templates for _ in range(EXPANSIONS)]
    return list(dict.fromkeys(found))


def tokens(arguments: Reply | None) -> Iterator[str]:
    """The keywords in the `arguments` of COMMAND DOCS."""
    for argument in arguments.items if arguments else ():
        fields = {name.data: value for name, value in argument.pairs()}
        # Symbols such as `$` stand for values.
        if (token := fields.get(b"token")) and token.data[:1].isalpha():
            yield token.data.decode().upper()
        yield from tokens(fields.get(b"arguments"))


def options_of(connection: Connection, name: str) -> set[str]:
    [(_, docs)] = connection.require("COMMAND", "DOCS", name).pairs()
    return set(tokens({field.data: value for field, value in docs.pairs()}.get(b"arguments")))


def alternatives(server: Connection, quartet: Connection) -> Iterator[Comparison]:
    """Sends each command and option that only the other server lists."""
    theirs, ours = table(server), table(quartet)
    requests = [(name, name.replace("|", " ")) for name in sorted(theirs.keys() - ours.keys())]
    for name in sorted(theirs.keys() & ours.keys()):
        for option in sorted(options_of(server, name) - options_of(quartet, name)):
            if name not in WITH_OPTION:
                yield "alternative", name, f"whether WITH_OPTION has {name}, for {option}", True, False
            elif option in WITH_VALUE:
                requests.append((name, WITH_OPTION[name].replace("? 1", WITH_VALUE[option])))
            else:
                requests.append((name, WITH_OPTION[name].replace("?", option)))
    expected = "ERR not supported yet, with an alternative"
    for name, request in requests:
        reply = quartet.call(*request.split())
        yield "alternative", name, request, expected, expected if re.fullmatch(rb"ERR not supported yet: [A-Z][A-Za-z -]+; .+", reply.data) else reply


def compare(redis: Connection, quartet: Connection) -> Iterator[Comparison]:
    theirs, ours = table(redis), table(quartet)
    shared = sorted(theirs.keys() & ours.keys())
    listed = [categories_by_command(each) for each in (redis, quartet)]
    for name in shared:
        asked = f"COMMAND INFO {name}"
        yield "categories", name, asked, strings(theirs[name].items[6]), strings(ours[name].items[6])
        yield "categories", name, f"ACL CAT, for {name}", listed[0].get(name), listed[1].get(name)
        yield "key specs", name, asked, key_specs(theirs[name]), key_specs(ours[name])

    yield from alternatives(redis, quartet)

    sampled = set()
    for argv in samples():
        first_two = b"|".join(argv[:2]).decode("latin-1").lower()
        name = first_two if first_two in ours else argv[0].decode().lower()
        if name in shared:
            sampled.add(name)
            request = words("COMMAND", "GETKEYSANDFLAGS", *argv)
            yield "keys", name, show(request), keys_and_flags(redis.call(*request)), keys_and_flags(quartet.call(*request))
    for name in shared:
        if theirs[name].items[8].items:
            yield "sample", name, f"whether EXAMPLES or templates.py has {name}", True, name in sampled


def check(results: Results, running: servers.Servers) -> None:
    """Counts one check for each aspect of each command, and one for each exception."""
    subjects: dict[tuple[str, str], list[str]] = {}
    used = set()
    with Connection(running.redis) as redis, Connection(running.nodes[0]) as quartet:
        for aspect, name, asked, expected, found in compare(redis, quartet):
            differences = subjects.setdefault((aspect, name), [])
            if expected == found:
                continue
            if accepted := next((pattern for pattern in EXCEPTIONS if re.fullmatch(pattern, asked)), None):
                used.add(accepted)
            else:
                differences.append(f"{aspect}: {asked}\n  Redis:   {expected}\n  Quartet: {found}")
    for differences in subjects.values():
        results.check(not differences, "".join(differences[:1]))
    for pattern in EXCEPTIONS:
        results.check(pattern in used, f"no difference matches {pattern!r}; delete the exception")
    print(f"compared {len({name for _, name in subjects})} commands with Redis {running.redis_version}")


def main(results: Results) -> None:
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0])
    options = servers.parse_options(parser)
    with servers.start(options.redis, 1) as running:
        check(results, running)


if __name__ == "__main__":
    run_suite(main)
