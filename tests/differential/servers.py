"""Starts the two systems under comparison: one Redis server and a Quartet cluster."""

import argparse
import shutil
from collections.abc import Iterator
from contextlib import contextmanager
from dataclasses import dataclass

from tests.lab import Address, Connection, DevCluster, default_redis, memory_directory, start_redis

# A high `hz` makes Redis notice the short timeouts of blocking commands at once.
FAST_REDIS = ("--save", "", "--hz", "500")


@dataclass(frozen=True)
class Servers:
    redis: Address
    nodes: list[Address]
    standalone: list[Address]
    sentinels: list[Address]
    http: list[Address]
    redis_version: str


def parse_options(parser: argparse.ArgumentParser) -> argparse.Namespace:
    """Adds `--redis`, and parses the command line."""
    parser.add_argument("--redis", default=default_redis(), help="the Redis server (default: $REDIS_SERVER, or that of .ci/run)")
    options = parser.parse_args()
    if not shutil.which(options.redis):
        parser.error(f"{options.redis} not found; run .ci/run, or pass --redis")
    return options


def version_at(address: Address) -> str:
    with Connection(address) as connection:
        return connection.info("server", "redis_version")


@contextmanager
def start(program: str, nodes: int, *redis_options: str, shards: int = 32) -> Iterator[Servers]:
    options = ("--nodes", nodes, "--shards", shards)
    with start_redis(program, *FAST_REDIS, *redis_options) as redis, DevCluster(*options, parent=memory_directory()) as cluster:
        found, needed = version_at(redis), version_at(cluster.resp(0))
        if [*map(int, found.split("."))] < [*map(int, needed.split("."))]:
            raise AssertionError(f"{program} is Redis {found}, but Quartet reports {needed}; pass a newer one with --redis")
        at = cluster.addresses
        yield Servers(redis, at("resp"), at("standalone"), at("sentinel"), at("http"), found)
