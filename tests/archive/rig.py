"""A cluster with transfers across shards, an archiver, and restores. Everything that a case starts ends with it."""

import itertools
import json
import os
import re
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager
from pathlib import Path
from random import Random
from typing import Any

from tests.lab import Cluster, Connection, Node, Process, attempt, memory_directory, quartet_binary, repeating, wait_for, words

from .minio import BUCKET, KEY, SECRET, Minio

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
        # No credentials of the machine may reach a command.
        self.environment = {name: "" for name in os.environ if name.startswith("AWS_")}
        # The numbers of the transfers that were acknowledged.
        self.acknowledged: list[int] = []

    def use_minio(self) -> Minio:
        minio = Minio(self, self.directory)
        self.environment |= {"AWS_ENDPOINT_URL": minio.endpoint, "AWS_ACCESS_KEY_ID": KEY, "AWS_SECRET_ACCESS_KEY": SECRET}
        self.location = f"s3://{BUCKET}/shop"
        return minio

    def start(self, nodes: int, *options: str, **settings: Any) -> list[Node]:
        for _ in range(nodes):
            self.cluster.define("--shards=8", *options, **settings)
        self.cluster.bootstrap()
        self.cluster.wait_for_newest_protocol()
        self.environment["QUARTET_AT"] = ",".join(node.at for node in self.cluster.nodes)
        self.cluster.nodes[0].run(("MSET", *(word for name in ACCOUNTS for word in (name, 1_000))))
        return self.cluster.nodes

    def quartet(self, *arguments: object, code: int = 0) -> str:
        done = attempt(quartet_binary(), *arguments, limit_s=LIMIT_S, **self.environment)
        assert done.returncode == code, f"{arguments} exited with {done.returncode}:\n{done.stdout}{done.stderr}"
        return done.stdout + done.stderr

    def spawn(self, *options: object, program: Sequence[object] = (), **environment: str) -> Process:
        """Starts an archiver. `program` replaces the binary under test."""
        command = [*(program or [quartet_binary()]), "backup", self.location, "--follow", *options]
        log = self.directory / f"archiver-{next(self.numbers)}.log"
        return self.enter_context(Process(command, log, env=os.environ | self.environment | environment))

    def follow(self, *options: object, program: Sequence[object] = (), **environment: str) -> Process:
        """Starts an archiver, and waits for its base."""
        archiver = self.spawn(*options, program=program, **environment)
        self.await_output(archiver, "the base is complete")
        return archiver

    def await_failure(self, archiver: Process, reason: str) -> None:
        assert archiver.wait(LIMIT_S) in (2, 3) and reason in archiver.log.read_text().splitlines()[-1], archiver

    def await_archived(self, node: Node) -> None:
        """Waits until everything that was acknowledged can be restored."""
        now = time.time()
        node.run(("SET", "after", 1))
        wait_for("the archive to reach this time", lambda: node.metric("restorable_timestamp_seconds") > now, LIMIT_S)

    def doctor(self, node: Node) -> dict[str, str]:
        """The severity of each kind of finding and note."""
        report = json.loads(node.get("/admin/doctor"))
        return {finding["kind"]: finding["severity"] for finding in report["findings"] + report.get("notes", [])}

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
