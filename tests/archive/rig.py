"""A cluster with transfers across shards, an archiver, and restores. Everything that a case starts ends with it."""

import itertools
import os
import re
from collections.abc import Iterator
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random

from tests.lab import Cluster, Connection, Node, Process, attempt, memory_directory, quartet_binary, repeating, wait_for, words

ACCOUNTS = [f"account:{number}" for number in range(20)]
TOTAL = 1_000 * len(ACCOUNTS)
# Only a hang reaches this limit.
LIMIT_S = int(os.environ.get("LIMIT_S", "180"))


class Rig(ExitStack):
    def __init__(self) -> None:
        super().__init__()
        self.cluster = Cluster(self, memory_directory())
        self.directory, self.numbers = self.cluster.directory, itertools.count()
        self.location: object = self.directory / "backups"
        self.environment: dict[str, str] = {}
        # The numbers of the transfers that were acknowledged.
        self.acknowledged: list[int] = []

    def start(self, nodes: int, *options: str) -> list[Node]:
        for _ in range(nodes):
            self.cluster.define("--shards=8", *options)
        self.cluster.bootstrap()
        self.cluster.wait_for_newest_protocol()
        self.environment["QUARTET_AT"] = ",".join(node.at for node in self.cluster.nodes)
        self.cluster.nodes[0].run(("MSET", *(word for name in ACCOUNTS for word in (name, 1_000))))
        return self.cluster.nodes

    def quartet(self, *arguments: object, code: int = 0) -> str:
        done = attempt(quartet_binary(), *arguments, limit_s=LIMIT_S, **self.environment)
        assert done.returncode == code, f"{arguments} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def follow(self, *options: object) -> Process:
        """Starts an archiver, and waits for its base."""
        command = [quartet_binary(), "backup", self.location, "--follow", *options]
        archiver = self.enter_context(Process(command, self.directory / f"archiver-{next(self.numbers)}.log", env=os.environ | self.environment))
        self.await_output(archiver, "the base is complete")
        return archiver

    def await_output(self, process: Process, text: str, times: int = 1) -> None:
        wait_for(f"the output {text!r}", lambda: process.running().log.read_text().count(text) >= times, LIMIT_S)

    def stop(self, archiver: Process) -> None:
        archiver.terminate()
        assert archiver.wait(LIMIT_S) == 0, archiver.log.read_text()

    def transfer(self, client: Connection) -> None:
        number = next(self.numbers)
        giver, taker = Random(number).sample(ACCOUNTS, 2)
        steps = [words("DECRBY", giver, 7), words("INCRBY", taker, 7), words("SADD", "transfers", number)]
        if client.pipeline([words("MULTI"), *steps, words("EXEC")])[-1].items:
            self.acknowledged.append(number)

    @contextmanager
    def transferring(self, node: Node) -> Iterator[None]:
        with node.session() as first, node.session() as second:
            with repeating([lambda: self.transfer(first), lambda: self.transfer(second)], 0.005):
                yield

    def await_transfers(self, count: int = 20) -> set[int]:
        """Returns all that were acknowledged after so many more."""
        wanted = len(self.acknowledged) + count
        wait_for("more transfers", lambda: len(self.acknowledged) >= wanted, LIMIT_S)
        return set(self.acknowledged)

    def ranges(self, code: int = 0) -> list[tuple[str, str]]:
        return re.findall(r"restorable from (\S+) to (\S+)", self.quartet("backup", self.location, "--list", code=code))

    def new_directory(self) -> Path:
        return self.directory / f"restored-{next(self.numbers)}"

    @contextmanager
    def restored(self, *arguments: object) -> Iterator[Connection]:
        node = Node(self.new_directory())
        self.quartet("restore", *arguments, "--data", node.data)
        node.start()
        with node.process:
            wait_for("the node to serve", lambda: node.connect().require("DBSIZE"), LIMIT_S)
            with node.session() as client:
                yield client

    def transfers_in(self, *arguments: object) -> set[int]:
        """Restores, and checks that the balances are exactly those of the recorded transfers."""
        with self.restored(*arguments) as client:
            numbers, expected = set(map(int, client.require("SMEMBERS", "transfers").leaves())), dict.fromkeys(ACCOUNTS, 1_000)
            for number in numbers:
                giver, taker = Random(number).sample(ACCOUNTS, 2)
                expected[giver] -= 7
                expected[taker] += 7
            balances = list(map(int, client.require("MGET", *ACCOUNTS).leaves()))
            assert balances == list(expected.values()) and sum(balances) == TOTAL, balances
            return numbers
