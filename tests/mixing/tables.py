"""Runs the tables of `rows.py`, each row with many keys at once."""

import time
from collections.abc import Iterator, Sequence
from dataclasses import dataclass

from tests.lab import Connection, Node, Reply, words

from . import rows
from .rig import WEAK, Rig, ask, text_of
from .rows import Row

DAY_S = 86_400
PROMPT_MS = 1000
# The bits of a timestamp below its milliseconds.
COUNTER_BITS = 16


@dataclass
class Case:
    row: Row
    level: str
    key: str
    nodes: dict[str, Node]
    reply: str = ""
    failure: str | None = None


class Table:
    def __init__(
        self, rig: Rig, table: Sequence[Row], levels: Sequence[str] = WEAK, names: Iterator[str] | None = None, keys: int | None = None
    ) -> None:
        self.rig, self.cluster = rig, rig.cluster
        self.cases = [
            Case(row, level, next(names or rig.names), self.nodes(number))
            for row in table
            for number in range(keys or rig.keys)
            for level in (["causal"] if row.passes_token else levels)
        ]
        with self.cluster.nodes[0].session() as connection:
            connection.require_all([write for it in self.cases for write in it.row.setup.replace("$", it.key).split("; ") if write])

    def nodes(self, number: int) -> dict[str, Node]:
        nodes, majority = self.cluster.nodes, self.cluster.majority
        return {"here": self.cluster.victim, "there": majority[number % len(majority)], "any": nodes[number % len(nodes)]}

    def run(self, must_be_local: bool = True) -> None:
        self.rig.each(lambda case: self.run_case(case, must_be_local), self.cases)

    def run_case(self, case: Case, must_be_local: bool) -> None:
        tokens: dict[str, str] = {}
        for step in case.row.steps.replace("$", case.key).split("; "):
            where, _, rest = step.partition(": ")
            if where == "pause":
                time.sleep(float(rest))
                continue
            command, _, expected = rest.partition(" -> ")
            level = case.level if "@w" in command else "linearizable"
            key = next(word for word in command.split() if case.key in word).rstrip(",")
            session = "all" if case.row.passes_token else where
            answer = ask(case.nodes[where], level, key, counted(command.replace("@w", "")), tokens.get(session, "new"))
            case.reply = answer.text
            if case.row.passes_token or case.row.keeps_sessions:
                tokens[session] = answer.token
            if answer.node is None or expected not in ("", answer.text):
                case.failure = f"{step} returned {answer.text}"
            elif must_be_local and where == "here" and level in WEAK and answer.node != self.cluster.victim_id:
                case.failure = f"{step} was served by node {answer.node}"

    def check(self, phase: str) -> None:
        with self.cluster.nodes[0].session() as connection:
            for row in dict.fromkeys(case.row for case in self.cases):
                cases = [case for case in self.cases if case.row == row]
                read_results(connection, row, cases)
                late = [case for case in cases if case.failure and was_late(connection, case)]
                failures = [f"{case.level}, {case.key}: {case.failure}" for case in cases if case.failure and case not in late]
                remark = f", without {len(late)} writes that took over a second" if late else ""
                self.rig.report(f"{phase}: {row}{remark}", failures, len(cases) - len(late))


def counted(command: str) -> str:
    """In `WITH`, each command of a `MULTI` follows its number of words."""
    name, _, rest = command.partition(" ")
    return " ".join([name, *(f"{len(it.split())} {it}" for it in rest.split(", "))]) if name == "MULTI" else command


def read_results(connection: Connection, row: Row, cases: Sequence[Case]) -> None:
    def shown(read: str, reply: Reply) -> str:
        if read == "TTL $" and not reply.is_error and int(reply.data) > 0:
            return f"{round(int(reply.data) / DAY_S)}d"
        return str(len(reply.items)) if read == "CONFLICTS $" and not reply.is_error else text_of(reply)

    commands, expected = row.result.split(" -> ")
    reads = commands.split("; ")
    connection.send(words(*read.replace("$", case.key).split()) for case in cases for read in reads if read != "REPLY")
    for case in cases:
        found = " ".join(case.reply if read == "REPLY" else shown(read, connection.read()) for read in reads)
        if not case.failure and found not in expected.split(" | "):
            case.failure = f"{commands} returned {found}, not {expected}"


def was_late(connection: Connection, case: Case) -> bool:
    """Only a prompt write must follow the commits of other nodes, and a busy machine can delay any write."""
    if not case.row.steps.startswith("any") or case.nodes["any"] is case.nodes["here"]:
        return False
    records = [{name.data: value.data for name, value in it.pairs()} for it in connection.require("CONFLICTS", case.key).items]
    return any((int(it[b"decided"]) >> COUNTER_BITS) - (int(it[b"taken"]) >> COUNTER_BITS) >= PROMPT_MS for it in records)


def healthy(rig: Rig) -> None:
    table = Table(rig, rows.HEALTHY)
    rig.catch_up()
    table.run(must_be_local=not rig.layout.lacks_shards)
    rig.cluster.converge()
    table.check("healthy")


def partition(rig: Rig) -> None:
    """Must run first: the cluster has had no weak write yet, so its keys have no histories."""
    table = Table(rig, rows.PARTITIONED)
    rig.cluster.converge()
    rig.isolate()
    table.run()
    rig.heal()
    table.check("partition")


def hints(rig: Rig) -> None:
    victim = rig.cluster.victim
    names = rig.names_with_replica(False)
    first, second = (Table(rig, rows.HINTED, ["eventual"], names) for _ in range(2))
    # No status shows what a node has heard of and journaled. That takes about 100 ms.
    time.sleep(5)
    rig.isolate()
    first.run()
    rig.cluster.restart_victim()
    second.run()
    held, written = victim.status()["hints"], len(first.cases + second.cases)
    rig.report("hints: every write is a hint", [] if held == written else [f"the node has {held} hints"], written)
    rig.heal()
    first.check("hints")
    second.check("hints after a restart")
