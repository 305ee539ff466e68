"""Sends the same generated commands to Redis and to a Quartet cluster, and compares replies and data.

    QUARTET_BIN=target/debug/quartet python3 tests/differential/run.py --seed 1 --commands 20000

docs/internals/testing.md describes the test; known.py lists the accepted differences.
"""

import argparse
import os
import shlex
import shutil
import signal
import sys
import textwrap
import time

import command_list
import known
import servers
from checker import Checker, Failure, Statistics
from resp import Connection
from scenarios import SCENARIOS, run_seed
from templates import FAMILIES

MAX_LINE = 1500
MAX_OVERLOADED_SHARE = 0.01


def names(text: str) -> list[str]:
    unknown = [name for name in text.split(",") if name not in FAMILIES and name not in SCENARIOS]
    if unknown:
        raise argparse.ArgumentTypeError(f"no such family or scenario: {', '.join(unknown)}")
    return text.split(",")


def port_range(text: str) -> range:
    first, last = map(int, text.split("-"))
    if last - first <= servers.PORT_SPAN:
        raise argparse.ArgumentTypeError(f"the range needs more than {servers.PORT_SPAN + 1} ports")
    return range(first, last + 1)


def parse_with_server_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds the options that `servers.start` needs, and parses the command line."""
    parser.add_argument(
        "--redis", default=servers.default_redis(), help="the Redis server (default: $REDIS_SERVER, or that of .ci/run)"
    )
    # The default lies below the ports that the system uses for outgoing connections.
    ports = os.environ.get("TEST_PORTS", "12000-29999")
    parser.add_argument("--ports", type=port_range, default=ports, metavar="FIRST-LAST", help="where to look for free ports")
    options = parser.parse_args()
    options.quartet = os.environ.get("QUARTET_BIN", "")
    if not shutil.which(options.quartet):
        parser.error("set QUARTET_BIN to the quartet binary")
    if not shutil.which(options.redis):
        parser.error(f"{options.redis} not found; run .ci/run, or pass --redis")
    return options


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
    options = parse_with_server_options(parser)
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
    again = [
        "python3",
        sys.argv[0],
        "--redis",
        options.redis,
        "--nodes",
        str(options.nodes),
        "--seed",
        str(seed),
        *selection,
        "--trace",
    ]
    lines = [f"FAILED seed {seed}: {failure.what}"]
    if failure.context:
        lines += [f"  context: {failure.context}", f"  Redis:   {failure.redis}", f"  Quartet: {failure.quartet}"]
    lines += [f"  first difference: {failure.part}"] if failure.part else []
    lines += ["  latest related commands:", *(f"    {line}" for line in failure.history)] if failure.history else []
    lines.append(f"  reproduce: QUARTET_BIN={shlex.quote(options.quartet)} {shlex.join(again)}")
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


def run(options: argparse.Namespace, running: servers.Servers) -> tuple[int, int]:
    """Returns how many checks passed and failed: one for each seed, and one for the list of commands."""
    connection = Connection(running.nodes[0])
    commands = command_list.listed(connection)
    connection.close()
    missing = command_list.without_generator(commands)
    if missing:
        print(f"FAILED: data commands without a generator: {', '.join(missing)}; add them to templates.py")
    passed, failed = int(not missing), int(bool(missing))

    statistics, seed, started = Statistics(), options.seed, time.monotonic()
    reported: set[str] = set()
    print(f"comparing with Redis {running.redis_version}, starting at seed {seed}", flush=True)
    while statistics.commands.total() < options.commands and failed < options.max_failures:
        checker = Checker(statistics, options.trace)
        run_seed(seed, running, checker, options.families, options.scenarios)
        for failure in checker.failures:
            if failure.signature not in reported:
                reported.add(failure.signature)
                report_failure(seed, failure, options)
        if checker.failures:
            print(f"seed {seed}: {len(checker.failures)} differences (similar ones are shown once)", flush=True)
        passed, failed, seed = passed + (not checker.failures), failed + bool(checker.failures), seed + 1
    report_totals(statistics, commands)
    if statistics.not_applied > MAX_OVERLOADED_SHARE * statistics.commands.total():
        print("FAILED: too many commands were rejected for overload")
        failed += 1
    print(f"{statistics.commands.total()} commands from {seed - options.seed} seeds in {time.monotonic() - started:.0f} s")
    return passed, failed


def main() -> int:
    options = parse_options()
    # Unwind on SIGTERM too, so that the servers are stopped.
    signal.signal(signal.SIGTERM, lambda *_: sys.exit(1))
    passed = failed = 0
    try:
        with servers.start(options.redis, options.quartet, options.nodes, options.ports) as running:
            passed, failed = run(options, running)
    except servers.SetupError as error:
        print(f"FAILED: {error}")
        failed += 1
    print(f"{passed} passed, {failed} failed")
    return int(failed > 0)


if __name__ == "__main__":
    sys.exit(main())
