"""Sends the same generated commands to Redis and to a Quartet cluster, and compares replies and data.

    QUARTET_BIN=target/debug/quartet python3 -m tests.differential.run --seed 1 --commands 20000

docs/internals/testing.md describes the test; known.py lists the accepted differences.
"""

import argparse
import shlex
import textwrap
import time

from tests.lab import Connection, Results, quartet_binary, run_suite

from . import command_list, known, servers
from .checker import Checker, Failure, Statistics
from .scenarios import SCENARIOS, run_seed
from .templates import FAMILIES

MAX_LINE = 1500
MAX_OVERLOADED_SHARE = 0.01


def names(text: str) -> list[str]:
    unknown = [name for name in text.split(",") if name not in FAMILIES and name not in SCENARIOS]
    if unknown:
        raise argparse.ArgumentTypeError(f"no such family or scenario: {', '.join(unknown)}")
    return text.split(",")


def parse_options() -> argparse.Namespace:
    epilog = f"Families: {', '.join(FAMILIES)}. Scenarios: {', '.join(SCENARIOS)}."
    parser = argparse.ArgumentParser(description=(__doc__ or "").splitlines()[0], epilog=epilog)
    parser.add_argument("--seed", type=int, default=time.time_ns() // 1000, help="the first seed (default: a fresh one)")
    parser.add_argument(
        "--commands", type=int, default=1, help="run consecutive seeds until so many commands were sent (default: one seed)"
    )
    parser.add_argument("--without", type=names, default=[], metavar="NAME,...", help="leave out these families and scenarios")
    parser.add_argument(
        "--only", type=names, default=[], metavar="NAME,...", help="use only these families, or scenarios, or both"
    )
    parser.add_argument("--nodes", type=int, default=3, help="the size of the cluster; one node is faster (default: 3)")
    parser.add_argument("--trace", action="store_true", help="print every command")
    parser.add_argument("--max-failures", type=int, default=5, help="stop after so many failed seeds (default: 5)")
    options = servers.parse_options(parser)
    options.families, options.scenarios = (select(list(table), options.only, options.without) for table in (FAMILIES, SCENARIOS))
    if not options.families or not options.scenarios:
        parser.error("at least one family and one scenario must remain")
    return options


def select(available: list[str], only: list[str], without: list[str]) -> list[str]:
    return [name for name in [name for name in available if name in only] or available if name not in without]


def report_failure(seed: int, failure: Failure, options: argparse.Namespace) -> None:
    selection = [
        word
        for option in ("only", "without")
        if (chosen := getattr(options, option))
        for word in (f"--{option}", ",".join(chosen))
    ]
    again = ["--redis", options.redis, "--nodes", str(options.nodes), "--seed", str(seed), *selection, "--trace"]
    lines = [f"FAILED seed {seed}: {failure.what}"]
    if failure.context:
        lines += [f"  context: {failure.context}", f"  Redis:   {failure.redis}", f"  Quartet: {failure.quartet}"]
    lines += [f"  first difference: {failure.part}"] if failure.part else []
    lines += ["  latest related commands:", *(f"    {line}" for line in failure.history)] if failure.history else []
    lines.append(f"  reproduce: QUARTET_BIN={shlex.quote(str(quartet_binary()))} python3 -m tests.differential.run {shlex.join(again)}")
    print("\n".join(line if len(line) <= MAX_LINE else line[:MAX_LINE] + " ..." for line in lines), flush=True)


def report_totals(statistics: Statistics, commands: dict[str, bool]) -> None:
    unsent = sorted(name for name in commands if name not in statistics.commands)
    paragraphs = {
        "commands by mode": [f"{mode} {count}" for mode, count in statistics.modes.most_common()],
        "known differences seen": [f"{name} {count}" for name, count in statistics.known.most_common()],
        "known differences not seen": [name for name in known.names() if name not in statistics.known],
        "data commands not generated in this run": [name for name in unsent if commands[name]],
        "other commands not generated": [name for name in unsent if not commands[name]],
    }
    for title, entries in paragraphs.items():
        print(textwrap.fill(f"{title}: {', '.join(entries) or 'none'}", 120, subsequent_indent="  ", break_on_hyphens=False))
    print(f"error replies: {statistics.errors}; rejected for overload: {statistics.not_applied}")
    print(f"replies that differed after an earlier difference, and were not checked: {statistics.unchecked}")


def run(results: Results, options: argparse.Namespace, running: servers.Servers) -> None:
    """Counts one check for each seed, one for the list of commands, and one for overload."""
    with Connection(running.nodes[0]) as connection:
        commands = command_list.listed(connection)
    missing = command_list.without_generator(commands)
    results.check(not missing, f"data commands without a generator: {', '.join(missing)}; add them to templates.py")

    statistics, seed, started = Statistics(), options.seed, time.monotonic()
    reported: set[str] = set()
    print(f"comparing with Redis {running.redis_version}, starting at seed {seed}", flush=True)
    while statistics.commands.total() < options.commands and results.failed < options.max_failures:
        checker = Checker(statistics, options.trace)
        run_seed(seed, running, checker, options.families, options.scenarios)
        for failure in checker.failures:
            if failure.signature not in reported:
                reported.add(failure.signature)
                report_failure(seed, failure, options)
        results.check(not checker.failures, f"seed {seed}: {len(checker.failures)} differences (similar ones are shown once)")
        seed += 1
    report_totals(statistics, commands)
    results.check(statistics.not_applied <= MAX_OVERLOADED_SHARE * statistics.commands.total(), "too many commands were rejected for overload")
    print(f"{statistics.commands.total()} commands from {seed - options.seed} seeds in {time.monotonic() - started:.0f} s")


def main(results: Results) -> None:
    options = parse_options()
    with servers.start(options.redis, options.nodes) as running:
        run(results, options, running)


if __name__ == "__main__":
    run_suite(main)
