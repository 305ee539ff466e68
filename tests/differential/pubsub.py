"""Scenarios with subscribers and publishers, on one node or on several."""

from tests.lab import ENDINGS, Connection, Reply, eventually, words

from .clients import Client, ids_of
from .command import Command, command
from .episode import Episode

SUBSCRIBE = ("SUBSCRIBE channel...", "PSUBSCRIBE channels...", "SSUBSCRIBE channel")
UNSUBSCRIBE = ("UNSUBSCRIBE [channel...]", "PUNSUBSCRIBE [channels...]", "SUNSUBSCRIBE [channel]")
# RESP2 rejects the first of these while the client has subscriptions.
WHILE_SUBSCRIBED = ("STRLEN 'absent", "PING [member]", "SUBSCRIBE")
PUBLISH = ("PUBLISH channel value", "PUBLISH channel value", "SPUBLISH channel value")
INSPECT = (
    "PUBSUB CHANNELS [channels]",
    "PUBSUB NUMPAT",
    "PUBSUB NUMSUB channel...",
    "PUBSUB SHARDCHANNELS [channels]",
    "PUBSUB SHARDNUMSUB channel...",
)
MARKER = b"end of replies"
MESSAGE_TIMEOUT_S = 5


def drain(connection: Connection) -> list[Reply]:
    """The frames that precede the reply to a PING."""
    frames = []
    connection.send([words("PING", MARKER)])
    while MARKER not in (frame := connection.read()).leaves():
        frames.append(frame)
    return frames


def receive(connection: Connection, count: int) -> list[Reply]:
    """Waits for `count` messages, and returns all that have arrived."""
    frames: list[Reply] = []

    def has_all() -> bool:
        frames.extend(drain(connection))
        return len(frames) >= count

    eventually(has_all, MESSAGE_TIMEOUT_S)
    return frames


def as_one(frames: list[Reply]) -> Reply:
    return Reply("*", b"", tuple(frames))


def subscriber_command(episode: Episode, client: Client, each: Command) -> None:
    for connection in client.both:
        connection.send([each.argv])
    redis, quartet = drain(client.redis), drain(client.quartet)
    if each.name.endswith("UNSUBSCRIBE") and len(each.argv) == 1:
        redis, quartet = sort_channels(redis), sort_channels(quartet)
    episode.checker.check(each, client.context, as_one(redis), as_one(quartet))


def sort_channels(frames: list[Reply]) -> list[Reply]:
    """Unsubscribing from everything names the channels in any order, while the counts go down."""
    if any(len(frame.items) != 3 for frame in frames):
        return frames
    channels = sorted(frame.items[1] for frame in frames)
    return [
        frame._replace(items=(frame.items[0], channel, frame.items[2])) for frame, channel in zip(frames, channels, strict=True)
    ]


def publish(episode: Episode, subscribers: list[Client]) -> None:
    each = episode.generator.expand(episode.random.choice(PUBLISH))
    mode = episode.random.choice(("plain", "plain", "multi", "script"))
    client = episode.client(mode)
    if mode == "multi":
        for connection in client.both:
            connection.pipeline([words("MULTI"), each.argv])
        results = [connection.call("EXEC") for connection in client.both]
        episode.checker.check(each, client.context, *(result.items[0] if result.items else result for result in results))
    elif mode == "script":
        redis, quartet = (connection.call("EVAL", "return redis.call(unpack(ARGV))", 0, *each.argv) for connection in client.both)
        episode.checker.check(each, client.context, redis, quartet)
    else:
        episode.run(client, each)
    for subscriber in subscribers:
        # The messages for several matching patterns come in any order.
        expected = sorted(drain(subscriber.redis))
        received = sorted(receive(subscriber.quartet, len(expected)))
        episode.checker.compare(each, subscriber.context, as_one(expected), as_one(received))


def on_one_node(episode: Episode) -> None:
    """The result does not depend on timing, unlike that of an exchange across nodes."""
    episode.nodes = [episode.random.choice(episode.nodes)]
    try:
        exchange(episode)
    finally:
        episode.nodes = episode.all_nodes()


def exchange(episode: Episode) -> None:
    """Delivery is at most once: a node that stalls for 300 ms is left out of messages and counts."""
    random, expand = episode.random, episode.generator.expand
    subscribers = [episode.new_client("subscribed") for _ in range(random.randint(1, 3))]
    ids = [ids_of(client) for client in subscribers]
    for client in subscribers:
        subscriber_command(episode, client, expand(random.choice(SUBSCRIBE)))
    for _ in range(random.randint(4, 16)):
        action = random.random()
        if action < 0.35:
            subscriber_command(
                episode, random.choice(subscribers), expand(random.choice(SUBSCRIBE + UNSUBSCRIBE + WHILE_SUBSCRIBED))
            )
        elif action < 0.75:
            publish(episode, subscribers)
        else:
            episode.run(episode.client(), expand(random.choice(INSPECT)))
    for client, client_ids in zip(subscribers, ids, strict=True):
        how = random.choice(ENDINGS)
        if not episode.clients.disconnect(client, client_ids, how):
            episode.checker.fail(command("SUBSCRIBE"), client.context, "gone", "still connected", f"{how} after ")
    episode.run(episode.client(), expand(random.choice(INSPECT)))
