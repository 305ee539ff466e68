"""The memory and the CPU time of JSON documents, next to strings of the same text."""

import argparse
import json
from collections.abc import Iterator
from contextlib import ExitStack
from statistics import median

from . import stores
from .cpu import Case, prepared
from .measuring import pick, table
from .memory import growth
from .pipelines import pipelines
from .shapes import mix, scale, text

SIZES = (1_000, 10_000, 100_000, 1_000_000)
STORED_DOCUMENTS = 100_000
ROUNDS = 15


def document(size: int) -> str:
    """An order of about `size` bytes. It has no spaces, so it is one word of a command."""
    items = [{"sku": text(n, 12), "name": text(-n, 24), "count": n % 9, "price": mix(n) % 10**4 / 100, "tags": ["new", "sale"]} for n in range(size // 103)]
    return json.dumps({"customer": text(size, 16), "paid": False, "items": items, "visits": 0}, separators=(",", ":"))


def cases(size: int) -> list[Case]:
    """The first two are compared with each other."""
    value = document(size)
    template = value.replace("{", "{{").replace("}", "}}")
    operations = {
        "`SET`": f"SET string {template}",
        "`JSON.SET`": f"JSON.SET document $ {template}",
        "`JSON.GET`": "JSON.GET document",
        "`JSON.GET` of a member": "JSON.GET document $.visits",
        "`JSON.NUMINCRBY`": "JSON.NUMINCRBY document $.visits 1",
    }
    return [Case(name, size, lambda _: [f"JSON.SET document $ {value}"], operation) for name, operation in operations.items()]


def cpu_row(options: argparse.Namespace, store: stores.Store, size: int) -> list[object]:
    """The commands take turns, so that each round compares them at one speed of the machine."""
    with ExitStack() as stack:
        runs = [stack.enter_context(prepared(options, store, case, size)) for case in cases(size)]
        rounds = [[run() for run in runs] for _ in range(pick(options, ROUNDS, 1))]
    ratio = median(costs[1] / max(costs[0], 1e-9) for costs in rounds)
    return [f"{len(document(size)):,}", str(len(store.ports)), *map(median, zip(*rounds, strict=True)), ratio]


def resident_bytes(options: argparse.Namespace, command: str) -> float:
    """By how much a node grows for each key. `command` has a `{}` for the key."""
    count, value = int(STORED_DOCUMENTS * scale(options)), document(SIZES[0])
    commands = (f"{command.format(f'key:{key:012}')} {value}" for key in range(count))
    with stores.quartet(options.quartet, count=1, flags="--cores 1") as store:
        return growth(options, store, list(pipelines(commands)))[0] / count


def documents(options: argparse.Namespace) -> None:
    def cpu_rows() -> Iterator[list[object]]:
        for nodes in (1, 3):
            with stores.quartet(options.quartet, count=nodes, flags="--cores 1") as store:
                yield from (cpu_row(options, store, size) for size in pick(options, SIZES, SIZES[:1]))

    table(["CPU µs; bytes", "nodes", *(case.name for case in cases(SIZES[0])), "`JSON.SET` × `SET`"], cpu_rows())
    as_string, as_document = resident_bytes(options, "SET {}"), resident_bytes(options, "JSON.SET {} $")
    row = [f"{len(document(SIZES[0])):,}", as_string, as_document, as_document / max(as_string, 1)]
    table(["text, bytes", "resident as a string", "as a document", "× the string"], [row])
