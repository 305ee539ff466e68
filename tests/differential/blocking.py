"""Scenarios with clients that block. Some are served, and some disconnect while they wait."""

from dataclasses import dataclass

from tests.lab import ENDINGS, Reply

from .arguments import keys_of
from .clients import Client, ids_of, settles
from .command import Command, command
from .episode import Episode

GROUP = ("GROUP", "g", "alice")


@dataclass(frozen=True)
class Wait:
    """A command that blocks after `setup`, and one that serves `capacity` clients that wait in it."""

    setup: list[Command]
    blocking: Command
    feed: Command
    capacity: int


def draw_wait(episode: Episode) -> Wait:
    random, expand = episode.random, episode.generator.expand
    name = random.choice(
        ("BLPOP", "BRPOP", "BLMPOP", "BLMOVE", "BRPOPLPUSH", "BZPOPMIN", "BZPOPMAX", "BZMPOP", "XREAD", "XREADGROUP")
    )
    kind = "stream" if name.startswith("X") else "zset" if name.startswith("BZ") else "list"
    keys = tuple(random.sample(keys_of(kind, episode.generator.arguments.tagged), 3))
    sources = keys[: 1 if name in ("BLMOVE", "BRPOPLPUSH") else random.randint(1, 3)]
    side, timeout, count = random.choice(("LEFT", "RIGHT")), random.choice((0, 0, 1000)), len(sources)
    arguments: dict[str, tuple[bytes | str | int, ...]] = {
        "BLMPOP": (timeout, count, *sources, side),
        "BLMOVE": (sources[0], keys[1], side, random.choice(("LEFT", "RIGHT")), timeout),
        "BRPOPLPUSH": (sources[0], keys[1], timeout),
        "BZMPOP": (timeout, count, *sources, random.choice(("MIN", "MAX"))),
        "XREAD": ("BLOCK", timeout * 1000, "STREAMS", *sources, *[random.choice(("$", "0"))] * count),
        "XREADGROUP": (*GROUP, "BLOCK", timeout * 1000, "STREAMS", *sources, *[">"] * count),
    }
    setup = [command("DEL", *keys, keys=keys)]
    if name == "XREADGROUP":
        setup += [command("XGROUP", "CREATE", key, "g", "$", "MKSTREAM", keys=(key,)) for key in sources]
        setup += [command("XGROUP", "CREATECONSUMER", key, "g", "alice", keys=(key,)) for key in sources]
    target, elements = random.choice(sources), [b"job%d" % number for number in range(random.randint(1, 3))]
    if kind == "stream":
        feed, capacity = command("XADD", target, "1-1", *expand("field value").argv, keys=(target,)), 3 if name == "XREAD" else 1
    elif kind == "zset":
        feed, capacity = (
            command("ZADD", target, *(word for one in elements for word in (random.randrange(3), one)), keys=(target,)),
            len(elements),
        )
    else:
        feed, capacity = command(random.choice(("LPUSH", "RPUSH")), target, *elements, keys=(target,)), len(elements)
    return Wait(setup, command(name, *arguments.get(name, (*sources, timeout)), keys=keys), feed, capacity)


def expect_blocked(episode: Episode, client: Client, wait: Wait, count: int) -> None:
    if not episode.checker.stuck and not settles(lambda: episode.clients.blocked() == (count, count)):
        episode.checker.stuck = True
        episode.checker.fail(wait.blocking, client.context, *episode.clients.blocked(), f"blocked_clients is not {count} after ")


def block(episode: Episode, client: Client, wait: Wait, behind: list[Command], already_blocked: int) -> None:
    for connection in client.both:
        connection.send(each.argv for each in (wait.blocking, *behind))
    expect_blocked(episode, client, wait, already_blocked + 1)


def commands_behind(episode: Episode) -> list[Command]:
    """Up to two commands to pipeline behind a blocking one. The order of increments does not affect the data."""
    return [command("INCR", "behind", keys=(b"behind",))] * episode.random.choice((0, 0, 1, 2))


def run_wait(episode: Episode, served: int, leaving: int) -> None:
    """All served clients send the same command, and their replies are compared without regard to who got which."""
    random, checker, wait = episode.random, episode.checker, draw_wait(episode)
    episode.run(episode.client("pipeline"), *wait.setup)
    protocol = random.choice((2, 3))
    roles = [True] * min(served, wait.capacity) + [False] * leaving
    random.shuffle(roles)
    waiters: list[tuple[Client, list[bytes], list[Command], bool]] = []
    for stays in roles:
        client = episode.clients.open(*episode.place()[:2], protocol).in_mode("blocked" if stays else "disconnect")
        waiters.append((client, ids_of(client), commands_behind(episode), stays))
        block(episode, client, wait, waiters[-1][2], len(waiters) - 1)

    staying = [(client, behind) for client, _, behind, stays in waiters if stays]
    for client, ids, behind, stays in waiters:
        if not stays:
            how = random.choice(ENDINGS)
            checker.record(wait.blocking, client.context)
            if not episode.clients.disconnect(client, ids, how):
                checker.stuck = True
                checker.fail(
                    wait.blocking, client.context, "gone", "still connected", f"{how} with {len(behind)} commands behind "
                )
    if leaving:
        expect_blocked(episode, waiters[0][0], wait, len(staying))

    feeder = episode.client()
    if random.random() < 0.3:
        episode.run(feeder.in_mode("multi"), command("MULTI"), wait.feed, command("EXEC", keys=wait.feed.keys))
    else:
        episode.run(feeder, wait.feed)
    compare_unordered(episode, [(client, wait.blocking) for client, _ in staying])
    compare_unordered(episode, [(client, each) for client, behind in staying for each in behind])
    for client, _ in staying:
        for connection in client.both:
            connection.close()
    episode.check_keys(wait.blocking, command("GET", "behind", keys=(b"behind",)))


def compare_unordered(episode: Episode, pending: list[tuple[Client, Command]]) -> None:
    redis: list[Reply] = sorted(client.redis.read() for client, _ in pending)
    quartet: list[Reply] = sorted(client.quartet.read() for client, _ in pending)
    for (client, each), expected, reply in zip(pending, redis, quartet, strict=True):
        episode.checker.check(each, client.context, expected, reply)


def served(episode: Episode) -> None:
    run_wait(episode, episode.random.randint(1, 3), 0)


def abandoned(episode: Episode) -> None:
    run_wait(episode, episode.random.randint(0, 1), episode.random.randint(1, 2))
