"""What `memory`, `cpu` and `limit` share: repeatable data, their options, and the readings of a process."""

import argparse
import re
import time
from collections.abc import Callable, Iterable, Iterator
from typing import Protocol, TypeVar

from tests.lab import Process

QUICK_SCALE = 0.01


class Named(Protocol):
    @property
    def name(self) -> str: ...


Row = TypeVar("Row", bound=Named)


def add_shape_arguments(parser: argparse.ArgumentParser) -> None:
    parser.add_argument("--scale", default=1.0, type=float, help="multiplies the amount of data of `memory` and `limit`")
    parser.add_argument("--only", default="", type=re.compile, help="a regular expression that selects rows of `counts`, `shards`, `memory`, `cpu` and `limit`")


def scale(options: argparse.Namespace) -> float:
    return QUICK_SCALE if options.quick else float(options.scale)


def selected(options: argparse.Namespace, rows: Iterable[Row]) -> list[Row]:
    return [row for row in rows if options.only.search(row.name)]


def mix(number: int) -> int:
    """A repeatable pseudo-random number of 64 bits."""
    number = (number + 1) * 0x9E3779B97F4A7C15 % 2**64
    return (number ^ number >> 29) * 0xBF58476D1CE4E5B9 % 2**64 ^ number >> 32


def text(number: int, length: int) -> str:
    """A repeatable value that is not an integer."""
    return (f"v{mix(number):016x}" * (length // 17 + 1))[:length]


def fill(command: str, count: int, element: Callable[[int], str]) -> Iterator[str]:
    """Commands that add `count` elements, 500 at a time."""
    for first in range(0, count, 500):
        yield f"{command} " + " ".join(map(element, range(first, min(count, first + 500))))


def settled_bytes(process: Process, within_s: float) -> int:
    """The lowest resident size within this time, without mapped files."""
    sizes = [process.memory_bytes("RssAnon")]
    for _ in range(int(within_s * 4)):
        time.sleep(0.25)
        sizes.append(process.memory_bytes("RssAnon"))
    return min(sizes)
