"""The table of scenarios, and the run of one seed."""

from collections.abc import Callable
from random import Random
from typing import NamedTuple

from . import batches, blocking, cross_shard, disconnects, keyspace, lua, over_http, pubsub
from .checker import Checker
from .clients import Clients
from .command import command
from .episode import DATABASES, Episode
from .generator import Generator
from .servers import Servers

# About 1,000 commands.
STEPS_PER_SEED = 100


class Scenario(NamedTuple):
    run: Callable[[Episode], None]
    weight: int
    # What it sends besides the commands of `templates.py`, separated by commas.
    commands: str = ""


SCENARIOS = {
    "plain": Scenario(batches.plain, 14),
    "pipeline": Scenario(batches.pipeline, 26),
    "multi": Scenario(batches.multi, 14, "MULTI, EXEC, DISCARD"),
    "watch": Scenario(batches.watch, 6, "WATCH, UNWATCH"),
    "script": Scenario(batches.script, 10, "EVAL, EVALSHA, FCALL"),
    "script-resp3": Scenario(batches.script_resp3, 4),
    "http": Scenario(over_http.plain, 2),
    "http-pipeline": Scenario(over_http.pipeline, 3),
    "http-multi": Scenario(over_http.transaction, 2),
    "cross-shard": Scenario(cross_shard.atomic, 5),
    "databases": Scenario(cross_shard.databases, 3, "MOVE"),
    "expiry": Scenario(cross_shard.expiry, 2),
    "notifications": Scenario(cross_shard.notifications, 1),
    "blocked": Scenario(blocking.served, 2),
    "blocked-disconnect": Scenario(blocking.abandoned, 2),
    "disconnect": Scenario(disconnects.interrupted, 3),
    "pubsub": Scenario(
        pubsub.on_one_node,
        1,
        "SUBSCRIBE, PSUBSCRIBE, SSUBSCRIBE, UNSUBSCRIBE, PUNSUBSCRIBE, SUNSUBSCRIBE, "
        "PUBSUB CHANNELS, PUBSUB NUMPAT, PUBSUB NUMSUB, PUBSUB SHARDCHANNELS, PUBSUB SHARDNUMSUB",
    ),
    "pubsub-nodes": Scenario(pubsub.exchange, 2),
    "scan": Scenario(keyspace.scan, 2),
    "dump": Scenario(keyspace.dump, 2, "RESTORE"),
    "function-dump": Scenario(lua.dump, 1, "FUNCTION DUMP, FUNCTION RESTORE"),
    "lua": Scenario(lua.values, 4, "EVAL_RO"),
    "script-management": Scenario(
        lua.management,
        2,
        "EVALSHA_RO, FCALL_RO, SCRIPT EXISTS, SCRIPT FLUSH, SCRIPT KILL, SCRIPT LOAD, "
        "FUNCTION DELETE, FUNCTION FLUSH, FUNCTION KILL, FUNCTION LIST, FUNCTION LOAD, FUNCTION STATS",
    ),
}


def run_seed(seed: int, servers: Servers, checker: Checker, families: list[str], scenarios: list[str]) -> None:
    """Starts from empty servers and ends by comparing all data. Failures are collected in `checker`."""
    random, clients = Random(seed), Clients(servers, standalone=seed % 2 == 1)
    episode = Episode(random, Generator(random, families), clients, checker)
    # Most steps of a seed use the same keys.
    database_share, tagged_share = random.choice((0.1, 0.1, 0.5, 0.9)), random.choice((0.1, 0.1, 0.5, 0.9))
    name = "setup"
    try:
        episode.run(clients.control(), command("FLUSHALL"))
        episode.run(clients.control(), command("FUNCTION", "FLUSH"))
        episode.run(clients.control(), command("SCRIPT", "FLUSH"))
        for name in random.choices(scenarios, [SCENARIOS[each].weight for each in scenarios], k=STEPS_PER_SEED):
            episode.database = int(random.random() < database_share)
            episode.generator.arguments.tagged = random.random() < tagged_share
            SCENARIOS[name].run(episode)
            episode.resynchronize()
            if checker.stuck:
                break
        for episode.database in DATABASES:
            client = episode.client()
            episode.run(client, command("KEYS", "*"), command("DBSIZE"))
            checker.check_keys(client, checker.all_keys(client))
    except (OSError, ValueError, IndexError) as error:
        # The last two come from a reply of an impossible shape.
        checker.abort(f"in scenario {name}: {error!r}")
    finally:
        clients.close()
