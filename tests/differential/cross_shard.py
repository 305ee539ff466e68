"""Scenarios for what is hardest to do across shards, whichever families a seed uses.

In database 0 without a hash tag, their keys are in different shards. Elsewhere they run as a control.
"""

from tests.lab import Reply, words

from .batches import INTERPRETER, interpret, transaction
from .clients import Client, settles
from .command import Command, command
from .episode import DATABASES, Episode
from .pubsub import drain

SETUP = (
    "SADD set number... number...",
    "RPUSH list number... number...",
    "ZADD zset (number number)...",
    "MSET (weightkey number)...",
    "HSET fieldkey 'f number",
    "MSET (str value)...",
)
# Their results depend on randomness, on the time, or on keys that they do not name.
UNPREDICTABLE = (
    "SPOP set [count]",
    "SPOP set [count]",
    "SRANDMEMBER set [signed]",
    "ZRANDMEMBER zset [signed]",
    "RANDOMKEY",
    "SET str value (EX seconds | PX millis)",
    "PEXPIRE (set | list | str) (millis | millis | past) [GT | LT]",
    "PTTL (set | list | str)",
    "XADD stream * field value",
    "KEYS pattern",
    "SCAN 0 [MATCH pattern] COUNT (100 | positive)",
    "DBSIZE",
    "SORT (list | set | zset) BY (weights | fields) [GET (weights | fields | '#)] [DESC] [STORE list]",
    "SORT_RO (list | zset) GET weights GET fields",
)
SEVERAL_KEYS = (
    "(RENAME | RENAMENX) (str str | set set)",
    "COPY (str str | list list) [REPLACE]",
    "(MSET | MSETNX) str value num number",
    "(DEL | UNLINK) str list zset",
    "BITOP (AND | OR) bits str str",
    "SMOVE set set number",
    "(SINTERSTORE | SUNIONSTORE | SDIFFSTORE) set set set",
    "(ZINTERSTORE | ZUNIONSTORE | ZDIFFSTORE) zset 2 zset set",
    "ZRANGESTORE zset zset 0 -1",
    "LMOVE list list LEFT RIGHT",
    "RPOPLPUSH list list",
    "SORT (set | zset) [BY weights] STORE list",
    "PFMERGE hll hll hll",
    "MSETEX 2 str value num number [NX | XX] [EX seconds | KEEPTTL]",
)
# Their events depend on their options.
FIELD_EXPIRIES = (
    "HSETEX hash [EX seconds | KEEPTTL] FIELDS 2 'a value 'b value",
    "HGETEX hash (EX seconds | EXAT pastat | PERSIST) FIELDS 1 'a",
    "HGETDEL hash FIELDS 1 'b",
)
# The first command gives a key a few milliseconds to live, and the second changes the key.
SHORT_LIVED = (
    ("SET {key} 5 PX {ms}", "INCR {key}"),
    ("PSETEX {key} {ms} a", "APPEND {key} b"),
    ("SET {key} 5 PX {ms}", "SET {key} 6 KEEPTTL GET"),
    ("SET {key} 5 PX {ms}", "PEXPIRE {key} 2 GT"),
    ("SET {key} 5 PX {ms}", "PERSIST {key}"),
    ("SET {key} 5 PX {ms}", "PEXPIRE {key} 100000000 XX"),
    ("SET {key} 5 PX {ms}", "RENAME {key} {key}:renamed"),
    ("RPUSH {key} a b; PEXPIRE {key} {ms}", "LMOVE {key} {key}:renamed LEFT LEFT"),
    ("HSET {key} f 1 g 1; HPEXPIRE {key} {ms} FIELDS 1 f", "HINCRBY {key} f 1; HPERSIST {key} FIELDS 1 f"),
)


def draw(episode: Episode, templates: tuple[str, ...], count: int) -> list[Command]:
    return [episode.generator.expand(template) for template in episode.random.choices(templates, k=count)]


def fill(episode: Episode) -> None:
    episode.run(episode.client("pipeline"), *map(episode.generator.expand, SETUP))
    episode.resynchronize()


def run_atomically(episode: Episode, commands: list[Command]) -> None:
    if episode.random.random() < 0.5:
        interpret(episode, commands)
    else:
        transaction(episode, episode.client(), commands, ())


def atomic(episode: Episode) -> None:
    """The stored data must be what the replies of the transaction or script imply."""
    fill(episode)
    commands = draw(episode, UNPREDICTABLE, 4) + draw(episode, SEVERAL_KEYS, 1) + draw(episode, SETUP, 1)
    episode.random.shuffle(commands)
    run_atomically(episode, commands)
    episode.check_keys(*commands)


def databases(episode: Episode) -> None:
    """A key moves or is copied between the databases. Only a script of database 0 may do that."""
    fill(episode)
    each = episode.generator.expand("(MOVE key | COPY key key [REPLACE] DB) (0 | 0 | 0 | 1 | 1 | 1 | 16 | junk)")
    if episode.random.random() < 0.5:
        episode.run(episode.client(), each)
    elif episode.database == 0:
        run_atomically(episode, [each])
    else:
        transaction(episode, episode.client(), [each], ())
    for episode.database in DATABASES:
        episode.check_keys(each)


def expiry(episode: Episode) -> None:
    """Keys expire before the commit has ended. Time stands still in a transaction or script, so its replies are exact."""
    random, client, prefix = episode.random, episode.client(), episode.generator.arguments.prefix().decode()
    names = [f"{prefix}brief{number}" for number in range(3)]
    keys = words(*names, *(f"{name}:renamed" for name in names))
    chosen = [(name, random.randint(1, 3), random.choice(SHORT_LIVED)) for name in names]
    lines = [steps[at].format(key=name, ms=ms) for at in (0, 1) for name, ms, steps in chosen]
    calls = [words(*line.split()) for line in "; ".join(lines).split("; ")] + [words("PTTL", key) for key in keys]
    # These keys stay, and must have one expiry: in the replies and afterwards.
    lasting = words(*(f"{prefix}lasting{number}" for number in range(3)))
    expiries = [words("PEXPIRETIME", key) for key in lasting]
    calls += [*(words("SET", key, 1, "PX", 100_000_000) for key in lasting), *expiries]
    keys += lasting
    if random.random() < 0.5:
        arguments = [word for argv in calls for word in words(len(argv), *argv)]
        client, sent = client.in_mode("script"), [words("EVAL", INTERPRETER, len(keys), *keys, 2, *arguments)]
    else:
        client, sent = client.in_mode("multi"), [words("MULTI"), *calls, words("EXEC")]
    for argv in calls:
        episode.checker.record(Command(argv, argv[1:2]), client.context)
    whole = Command(sent[-1], keys)
    results = []
    for connection in client.both:
        result = connection.pipeline(sent)[-1]
        times = {*result.items[-len(lasting) :], *connection.pipeline(expiries)}
        results.append(result._replace(items=(*result.items[: -len(lasting)], Reply("distinct expiries ", b"%d" % len(times)))))
    episode.checker.check(whole, client.context, *results)

    def have_expired() -> bool:
        reads = [words("PTTL", key) for key in keys]
        return not any(0 <= int(reply.data) <= 3 for connection in client.both for reply in connection.pipeline(reads))

    settles(have_expired)
    episode.check_keys(whole)
    episode.run(client.in_mode("plain"), command("DEL", *keys, keys=keys))


def notifications(episode: Episode) -> None:
    """Each key must get the events that it gets in Redis, in the same order."""
    fill(episode)
    episode.run(episode.client(), episode.generator.expand("PFADD hll element"))
    listeners = [episode.clients.open(node, episode.database, 2) for node in episode.all_nodes()]
    for connection in (listeners[0].redis, *(listener.quartet for listener in listeners)):
        connection.require("PSUBSCRIBE", f"__keyspace@{episode.database}__:*")
    set_notifications(episode, "KA")
    try:
        commands = draw(episode, SEVERAL_KEYS, 6) + [episode.generator.expand(template) for template in FIELD_EXPIRIES]
        for each in commands:
            if episode.random.random() < 0.5:
                episode.run(episode.client(), each)
            else:
                run_atomically(episode, [each])
        if not episode.checker.suspect:
            compare_events(episode, listeners, tuple(dict.fromkeys(key for each in commands for key in each.keys)))
    finally:
        set_notifications(episode, "")
        for listener in listeners:
            for connection in listener.both:
                connection.close()
    # The next scenario may count subscriptions.
    controls = [episode.clients.control(node) for node in episode.all_nodes()]
    settles(lambda: all(each.require("PUBSUB", "NUMPAT").data == b"0" for client in controls for each in client.both))


def set_notifications(episode: Episode, classes: str) -> None:
    for connection in episode.clients.control().both:
        connection.require("CONFIG", "SET", "notify-keyspace-events", classes)


def compare_events(episode: Episode, listeners: list[Client], keys: tuple[bytes, ...]) -> None:
    """A busy node can miss another node's messages, but never those of the shards that it leads."""
    # These mark the end of each key's events.
    ends = [command(*argv, keys=(key,)) for key in keys for argv in (("DEL", key), ("SETRANGE", key, 0, "end"), ("DEL", key))]
    episode.run(episode.client("pipeline"), *ends)
    expected = drain(listeners[0].redis)
    received: list[list[Reply]] = [[] for _ in listeners]

    def events(frames: list[Reply], key: bytes) -> list[bytes]:
        return [frame.items[3].data for frame in frames if frame.items[2].data.partition(b":")[2] == key]

    def most_events(key: bytes) -> list[bytes]:
        return max((events(frames, key) for frames in received), key=len)

    def have_arrived() -> bool:
        for frames, listener in zip(received, listeners, strict=True):
            frames += drain(listener.quartet)
        return all(most_events(key)[-2:] == [b"setrange", b"del"] for key in keys)

    settles(have_arrived)
    for key in keys:
        if (redis := events(expected, key)) != (quartet := most_events(key)):
            episode.checker.fail(command("TYPE", key, keys=(key,)), listeners[0].context, redis, quartet, "events of the key of ")
