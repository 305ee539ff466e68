"""Scenarios in which one command uses the reply to another: full scans, and DUMP with RESTORE."""

from collections import Counter

from tests.lab import Connection, Reply

from .command import Command, command
from .episode import Episode
from .reference import scan_rows

SCANS = (
    "SCAN 0 [MATCH pattern] [TYPE type] COUNT positive",
    "SSCAN set 0 [MATCH pattern] COUNT positive",
    "HSCAN hash 0 [MATCH pattern] COUNT positive [NOVALUES]",
    "ZSCAN zset 0 [MATCH pattern] COUNT positive",
)
# Far more calls than any scan of this test's data needs.
MAX_PAGES = 10_000
COPY = b"restored"


def full_scan(first: Command, connections: list[Connection]) -> Counter[tuple[bytes | float, ...]] | str:
    """Follows the cursor to its end, using the connections in turn. Returns the elements, or what went wrong."""
    at = 1 if first.name == "SCAN" else 2
    found: Counter[tuple[bytes | float, ...]] = Counter()
    cursor = b"0"
    for page in range(MAX_PAGES):
        reply = connections[page % len(connections)].call(*first.argv[:at], cursor, *first.argv[at + 1 :])
        if len(reply.items) != 2:
            return str(reply)
        found.update(scan_rows(first, reply))
        if (cursor := reply.items[0].data) == b"0":
            return found
    return "the scan does not end"


def scan(episode: Episode) -> None:
    """Quartet promises each element exactly once, and cursors that are valid on every node."""
    random = episode.random
    first = episode.generator.expand(random.choice(SCANS))
    if first.keys and random.random() < 0.5:
        # Beyond 128 elements Redis changes the encoding and returns several pages too.
        numbers = range(random.choice((10, 40, 140)))
        add = {"SSCAN": "SADD", "HSCAN": "HSET", "ZSCAN": "ZADD"}[first.name]
        elements = [word for number in numbers for word in ((f"a{number}",) if add == "SADD" else (number, f"a{number}"))]
        episode.run(episode.client(), command(add, first.keys[0], *elements, keys=first.keys))
        episode.resynchronize()
    clients = [episode.client(), episode.client()]
    redis, quartet = full_scan(first, [clients[0].redis]), full_scan(first, [client.quartet for client in clients])
    episode.checker.record(first, clients[0].context)
    # Redis may return an element twice.
    if quartet != (redis if isinstance(redis, str) else Counter(set(redis))):
        episode.checker.fail(first, clients[0].context, redis, quartet, "full iteration of ")


def dump(episode: Episode) -> None:
    """A payload of Quartet's must restore the dumped value, in Redis as well as in Quartet."""
    random, client, expand = episode.random, episode.client(), episode.generator.expand
    source, target = expand("key key").argv
    options = expand("(0 | 0 | millis | atmillis ABSTTL | pastat ABSTTL | -1) [REPLACE] [REPLACE] [IDLETIME (0 | -1)]").argv
    corrupt, from_redis = random.random() < 0.1, random.random() < 0.1
    (reply,) = episode.run(client, command("DUMP", source, keys=(source,)))

    # Redis copies the original, so a payload that has lost data shows as a difference.
    client.redis.require("COPY", source, COPY)
    client.redis.require("PERSIST", COPY)
    if reply.kind == "$":
        restore = command("RESTORE", COPY, 0, reply.data, keys=(COPY,))
        episode.checker.check(restore, client.context, Reply("+", b"OK"), client.quartet.call(*restore.argv))
    episode.check_keys(command("TYPE", COPY, keys=(COPY,)))
    episode.run(client, command("DEL", COPY, keys=(COPY,)))

    payload = client.redis.call("DUMP", source).data if from_redis else reply.data
    restore = command("RESTORE", target, options[0], payload[:-1] if corrupt else payload, *options[1:], keys=(target,))
    episode.run(client, restore)
    episode.check_keys(restore)
