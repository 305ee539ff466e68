"""Restarts a node with each option of `quartet start` changed, and compares the outcome with the manual.

    python3 -m tests.options.run [PART_OF_A_NAME]

The options and their expected outcomes come from the generated tables of the configuration
reference. No stored setting may leave a node open, or in another cluster than its options name.

A new option needs a row in crates/cli/src/arguments/restart.rs, and a case in cases.py.
"""

import re
import sys
from concurrent.futures import ThreadPoolExecutor
from functools import partial

from tests.lab import ROOT, Cluster, Error, Node, Results, expect, run_suite, wait_for

from .cases import CASES, Case
from .trial import FIRST, Trial, is_ready, new_cluster, serves

EFFECT, REFUSED, OVERRIDDEN = "takes effect", "refused", "overridden"
# The cases mostly wait for elections.
PARALLEL = 4


def documented_outcomes() -> dict[str, str]:
    page = (ROOT / "docs/reference/configuration.md").read_text()

    def rows(table: str) -> list[tuple[str, str]]:
        text = page.split(f"<!-- generated: {table} -->")[1].split("<!-- end generated -->")[0]
        return re.findall(r"^\| `--([a-z-]+)[^`]*` \| ([^|]*) \|", text, re.MULTILINE)

    return {option: EFFECT for option, _ in rows("options")} | dict(rows("restart"))


def check_option(option: str, expected: str) -> None:
    expect(option in CASES, f"add a case for --{option} to tests/options/cases.py")
    with new_cluster() as cluster:
        outcome = outcome_of(CASES[option], Trial(cluster))
    expect(outcome == expected, f"the manual says {expected!r}, but the outcome is {outcome!r}")


def outcome_of(case: Case, trial: Trial) -> str:
    case.prepare(trial)
    expect(trial.start(case.before), trial.node.process)
    trial.node.run(["SET", "key", "value"])
    case.use(trial)
    before = trial.status()
    expect(not case.has_effect(trial), "the effect is there without the change")

    trial.is_changed = True
    if not trial.start(case.change):
        expect("--" in trial.node.log.read_text().splitlines()[-1], f"the error names no option: {trial.node.process}")
        expect(trial.start(dict.fromkeys(case.change)) and trial.ask("GET", "key") == b"value", "the failed start has lost data")
        return REFUSED
    after = trial.status()
    expect(after["has_password"] == before["has_password"], "the node no longer asks for its password")
    expect(after["cluster"] == before["cluster"] or "data" in case.change, "the node is in another cluster")
    return EFFECT if case.has_effect(trial) else OVERRIDDEN


def test_a_password_file_closes_a_stored_nopass() -> None:
    with new_cluster() as cluster:
        trial = Trial(cluster)
        trial.node.environment.clear()
        trial.start({})
        trial.node.run(["ACL", "SETUSER", "default", "-flushall"])
        trial.node.environment["QUARTET_REQUIREPASS"] = FIRST
        trial.start({"requirepass-file": "{dir}/first"})
        expect(not trial.accepts("GET", "key"), "GET needs no login")
        expect(not trial.accepts("AUTH", "default", "wrong"), "any password logs in")
        expect(trial.http_status("/kvs/key", {}) == 401, "HTTP needs no login")
        with trial.node.connect() as connection:
            expect(isinstance(connection.do("FLUSHALL"), Error), "the stored rules no longer apply")
            connection.require("ACL", "SETUSER", "default", ">next")
            expect(trial.accepts("AUTH", FIRST) and trial.accepts("AUTH", "next"), "a rotation needs both passwords")
            connection.require("ACL", "SETUSER", "default", "nopass")
            expect(not trial.accepts("GET", "key") and trial.accepts("AUTH", FIRST), "nopass has opened the node")


def started_alone(cluster: Cluster) -> list[Node]:
    """Three stopped nodes that have each been a cluster, with the options of one cluster."""
    nodes = [cluster.define("--shards=2") for _ in range(3)]
    for node in nodes:
        node.start()
    cluster.wait_until_ready()
    for node in nodes:
        node.run(["SET", "owner", node.name])
        cluster.stop(node)
        node.options += ["--bootstrap-expect=3", "--join=" + ",".join(it.peer_at for it in nodes)]
    return nodes


def has_decided(node: Node) -> bool:
    return node.process.poll() is not None or "No reply from" in node.log.read_text() or is_ready(node)


def test_nodes_that_have_run_alone_never_serve_as_several_clusters() -> None:
    with new_cluster() as cluster:
        kept, *others = nodes = started_alone(cluster)
        for node in nodes:
            node.start()
        for node in nodes:
            wait_for("the check of --join", partial(has_decided, node))
            expect(not is_ready(node), f"{node.name} serves as a cluster of its own")
            node.kill()

        # The remedy of the error: one node keeps its data, and the others start empty.
        kept.start()
        for node in others:
            node.data.rename(node.data.with_suffix(".old"))
            node.start()
        cluster.wait_for_all("one cluster", lambda status: status["ready"] and len(status["nodes"]) == 3)
        expect({node.run(["GET", "owner"]) for node in nodes} == {kept.name.encode()}, "the nodes have different data")


def test_a_member_refuses_another_cluster_but_not_an_old_list() -> None:
    with new_cluster() as cluster:
        member, _ = cluster.define("--shards=2"), cluster.define("--shards=2")
        cluster.bootstrap()
        cluster.resume(other := cluster.define("--bootstrap-expect=1", "--shards=1"))
        member.kill()
        member.options = [f"--join={other.peer_at}"]
        member.start()
        expect(not serves(member) and f"{other.peer_at} in --join belongs to cluster" in member.log.read_text(), member.process)
        other.kill()
        member.options += ["--bootstrap-expect=5", "--shards=7", "--replicas=1"]
        member.start()
        expect(serves(member), member.process)


def main(results: Results) -> None:
    wanted = " ".join(sys.argv[1:])
    outcomes = documented_outcomes()
    results.record("every case is an option", CASES.keys() <= outcomes.keys(), str(CASES.keys() - outcomes.keys()))
    with ThreadPoolExecutor(PARALLEL) as pool:
        checks = {option: pool.submit(check_option, option, outcome) for option, outcome in outcomes.items() if wanted in option}
        for option, check in checks.items():
            with results.case(f"--{option}: {outcomes[option]}"):
                check.result()
    results.run_tests(globals(), lambda test: test(), wanted)


if __name__ == "__main__":
    run_suite(main)
