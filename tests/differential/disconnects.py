"""A scenario in which a client disconnects inside a transaction or in the middle of a command."""

from tests.lab import ENDINGS, encode

from .clients import ids_of
from .command import command
from .episode import Episode


def interrupted(episode: Episode) -> None:
    """Complete commands take effect. An open transaction and a truncated command do not."""
    random, generator = episode.random, episode.generator
    client, how = episode.new_client("disconnect"), random.choice(ENDINGS)
    ids = ids_of(client)
    # A half-close rightly cancels a blocking command, so none is sent here.
    complete = [each for each in generator.commands(5) if not each.name.startswith(("BL", "BR", "BZ")) and not each.has("BLOCK")]
    unfinished = generator.commands(4)
    if random.random() < 0.5:
        tail = encode(*(each.argv for each in (command("MULTI"), *unfinished, command("EXEC"))))
        tail = tail[: -len(encode((b"EXEC",))) if random.random() < 0.5 else random.randrange(1, len(tail))]
    else:
        unfinished = unfinished[:1]
        tail = encode(unfinished[0].argv)
        tail = tail[: random.randrange(1, len(tail))]

    client.quartet.socket.sendall(encode(*(each.argv for each in complete)) + tail)
    if how == "half-close":
        # The replies to complete commands must still arrive.
        client.quartet.end(how)
    episode.replay(client, complete, [client.quartet.read() for _ in complete])
    client.redis.socket.sendall(tail)
    for each in unfinished:
        episode.checker.record(each, client.context)
    if not episode.clients.disconnect(client, ids, how):
        episode.checker.fail(unfinished[-1], client.context, "gone", "still connected", f"{how} in the middle of ")
    episode.check_keys(*complete, *unfinished)
