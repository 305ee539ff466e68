"""The CPU time and memory of many subscriptions."""

from collections.abc import Callable, Sequence
from contextlib import ExitStack
from functools import partial

from tests.lab import MIB, Argv, Connection, Node, raise_file_limit, wait_for, words

from .rig import names, require, start

BATCH = 1000
# Ten times the subscriptions may take this many times the CPU time.
MAX_FACTOR = 15


def run(client: Connection, commands: Sequence[Argv]) -> None:
    for at in range(0, len(commands), BATCH):
        client.require_all(commands[at : at + BATCH])


def subscribe_and_unsubscribe(prefix: str, node: Node, count: int) -> None:
    """Half of the subscriptions end by name, and the rest with one command."""
    with node.connect(database=0) as client:
        run(client, [words(f"{prefix}SUBSCRIBE", name) for name in names(count)])
        run(client, [words(f"{prefix}UNSUBSCRIBE", name) for name in names(count // 2)])
        client.send([words(f"{prefix}UNSUBSCRIBE")])
        if [int(client.read().items[2].data) for _ in range(count // 2)] != list(reversed(range(count // 2))):
            raise AssertionError("the confirmations have wrong counts")


def await_no_channels(node: Node) -> None:
    with node.connect(database=0) as client:
        while client.require("PUBSUB", "CHANNELS").items:
            pass


def subscribe_and_disconnect(node: Node, count: int) -> None:
    with node.connect(database=0) as client:
        run(client, [words("SUBSCRIBE", name) for name in names(count)])
    await_no_channels(node)


def subscribe_in_transactions(node: Node, count: int) -> None:
    with node.connect(database=0) as client:
        client.require("HELLO", 3)
        run(client, [command for name in names(count) for command in (words("MULTI"), words("SUBSCRIBE", name), words("EXEC"))])
    await_no_channels(node)


def subscribe_with_a_client_each(node: Node, count: int) -> None:
    with ExitStack() as stack:
        for name in names(count):
            stack.enter_context(node.connect(database=0)).require("SUBSCRIBE", name)
    await_no_channels(node)


def require_linear_cost(what: str, load: Callable[[Node, int], None], count: int = 40_000) -> None:
    with start(["--cores=4"]) as rig:

        def cost(count: int, rounds: int) -> float:
            before = rig.nodes[0].process.cpu_s()
            for _ in range(rounds):
                load(rig.nodes[0], count)
            return (rig.nodes[0].process.cpu_s() - before) / rounds

        few, many = cost(count // 10, rounds=4), cost(count, rounds=1)
        require(many <= MAX_FACTOR * few, f"{count:,} {what} take {many:.2f} s of CPU time, {many / few:.1f} times that of a tenth")


def channels_have_a_linear_cost() -> None:
    require_linear_cost("subscriptions and a disconnect", subscribe_and_disconnect)


def every_kind_of_subscription_has_a_linear_cost() -> None:
    for prefix in ("", "P", "S"):
        require_linear_cost(f"{prefix}SUBSCRIBE and {prefix}UNSUBSCRIBE", partial(subscribe_and_unsubscribe, prefix))
    require_linear_cost("transactions that subscribe", subscribe_in_transactions, 20_000)


def subscribers_have_a_linear_cost() -> None:
    require_linear_cost("clients with a channel each", subscribe_with_a_client_each, min(8000, raise_file_limit() // 2))


def scripts_count_a_subscriber(client: Connection, channel: str) -> bool:
    """The keys spread the scripts over all nodes and workers."""
    scripts = [words("EVAL", "return redis.call('PUBSUB', 'NUMSUB', ARGV[1])[2]", 1, key, channel) for key in names(200)]
    return all(reply.data == b"1" for reply in client.pipeline(scripts))


def workers_share_the_counts_of_other_nodes() -> None:
    with start(["--cores=1", "--cores=1", "--cores=16"]) as rig:
        home, *others = rig.nodes
        client = rig.stack.enter_context(home.session())
        # The interpreters take memory too.
        scripts_count_a_subscriber(client, "none")
        before = [node.process.memory_bytes("VmRSS") for node in others]
        for nth in range(10):
            run(rig.stack.enter_context(home.connect(database=0)), [words("SUBSCRIBE", name) for name in names(10_000, f"room:{nth}")])
        wait_for("the counts", lambda: scripts_count_a_subscriber(client, "room:9:9999"))
        one, many = ((node.process.memory_bytes("VmRSS") - bytes_before) / MIB for node, bytes_before in zip(others, before, strict=True))
        require(many <= 2 * one, f"100,000 channels of another node take {one:.0f} MiB with one worker, and {many:.0f} MiB with 16")


CASES = [
    channels_have_a_linear_cost,
    every_kind_of_subscription_has_a_linear_cost,
    subscribers_have_a_linear_cost,
    workers_share_the_counts_of_other_nodes,
]
