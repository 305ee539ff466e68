"""Draws the chart of docs/reference/benchmarks.md from that page's first table.

    python3 -m benches.compare.chart
"""

import itertools
from collections.abc import Iterator

from tests.lab import ROOT

PAGE = ROOT / "docs/reference/benchmarks.md"
CHART = ROOT / "docs/images/benchmarks.svg"
LOADS = {"SET, 64": "Writes, 64 connections", "GET, 64": "Reads, 64 connections"}
# The other stores, by the column with Quartet's rate as a multiple of theirs.
OTHERS = {"× WAITAOF": "Redis, 3 nodes, WAITAOF", "× etcd": "etcd, 3 nodes", "× Redis": "Redis, 1 node"}
WIDTH, BAR_LEFT, LONGEST_BAR, ROW_HEIGHT = 760, 220, 460, 28


def rates() -> Iterator[tuple[str, dict[str, float]]]:
    """Each load's title, and the operations per second of each store."""
    lines = itertools.dropwhile(lambda line: not line.startswith("| load"), PAGE.read_text().splitlines())
    head, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in itertools.takewhile(bool, lines))
    for row in rows:
        if row[0] in LOADS:
            cells = dict(zip(head, row, strict=True))
            own = float(cells["ops/s"].replace(",", ""))
            yield LOADS[row[0]], {"Quartet, 3 nodes": own} | {store: own / float(cells[column]) for column, store in OTHERS.items()}


def elements(loads: list[tuple[str, dict[str, float]]]) -> Iterator[str]:
    highest = max(rate for _, stores in loads for rate in stores.values())
    tops = itertools.count(ROW_HEIGHT // 2, ROW_HEIGHT)
    for title, stores in loads:
        yield f'<text x="20" y="{next(tops) + 18}" font-weight="600">{title}, in thousands a second</text>'
        for store, rate in stores.items():
            top, length = next(tops), round(LONGEST_BAR * rate / highest)
            colour = "#1d4ed8" if store.startswith("Quartet") else "#9aa5b1"
            yield f'<text x="{BAR_LEFT - 10}" y="{top + 15}" text-anchor="end">{store}</text>'
            yield f'<rect x="{BAR_LEFT}" y="{top}" width="{length}" height="20" fill="{colour}"/>'
            yield f'<text x="{BAR_LEFT + length + 8}" y="{top + 15}">{rate / 1000:.0f}</text>'


def main() -> None:
    loads = list(rates())
    height = ROW_HEIGHT * (1 + sum(1 + len(stores) for _, stores in loads))
    lines = [
        f'<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 {WIDTH} {height}" width="{WIDTH}" height="{height}" role="img"',
        'font-family="system-ui, sans-serif" font-size="14" fill="#1f2933">',
        "<title>The throughput of Quartet, Redis and etcd</title>",
        f'<rect width="{WIDTH}" height="{height}" rx="8" fill="#fff"/>',
        *elements(loads),
    ]
    CHART.write_text("\n  ".join(lines) + "\n</svg>\n")


if __name__ == "__main__":
    main()
