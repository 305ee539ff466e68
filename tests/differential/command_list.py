"""Checks the generators against the commands that Quartet lists in its reply to COMMAND."""

from tests.lab import Connection, Reply

from .command import command
from .generator import split
from .scenarios import SCENARIOS
from .templates import FAMILIES

DATA_CATEGORIES = {b"@read", b"@write", b"@keyspace", b"@pubsub", b"@scripting", b"@transaction", b"@blocking"}
# Commands in these categories that a single Redis server has no counterpart for.
NOT_COMPARABLE = frozenset(("BSETNX", "CLUSTER COUNTKEYSINSLOT", "CLUSTER GETKEYSINSLOT", "CONFLICTS", "DESCRIBE", "QUARTET REPLICA", "WAIT", "WAITAOF", "WITH"))
# No packaged Redis has the JSON module. A model in `datatypes` and the tests of redis-py check these commands.
MODULE_PREFIX = "JSON."


def listed(quartet: Connection) -> dict[str, bool]:
    """Every command and subcommand, and whether it is a data command. Forms with a level (`GET@causal`) are left out."""
    found: dict[str, bool] = {}

    def visit(entry: Reply) -> None:
        name, subcommands = entry.items[0].data.decode().upper().replace("|", " "), entry.items[9].items
        for subcommand in subcommands:
            visit(subcommand)
        if not subcommands and "@" not in name:
            uses_data = int(entry.items[3].data) != 0 or not DATA_CATEGORIES.isdisjoint(entry.items[6].leaves())
            found[name] = uses_data and name not in NOT_COMPARABLE and not name.startswith(MODULE_PREFIX) and not name.endswith(" HELP")

    for entry in quartet.require("COMMAND").items:
        visit(entry)
    return found


def without_generator(commands: dict[str, bool]) -> list[str]:
    generated = {command(*split(template)[2].split()).name for family in FAMILIES.values() for template in family.templates}
    generated.update(name for scenario in SCENARIOS.values() for name in scenario.commands.split(", "))
    return sorted(name for name, is_data in commands.items() if is_data and name not in generated)
