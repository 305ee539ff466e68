"""Lets pytest run redis-py's own tests, unchanged, with its plain client, and leave out those of `redis_py_skip.txt`."""

import sys
from fnmatch import fnmatch
from pathlib import Path

import pytest


@pytest.hookimpl(tryfirst=True)
def pytest_sessionstart():
    # INFO says that this is a cluster. Then the tests would wait for six nodes, and use the client for clusters.
    sys.modules["tests.conftest"].wait_for_cluster_creation = lambda *_: None


@pytest.hookimpl(tryfirst=True)
def pytest_collection():
    sys.modules["tests.conftest"].REDIS_INFO["cluster_enabled"] = False


def pytest_collection_modifyitems(items):
    lines = Path(__file__).with_name("redis_py_skip.txt").read_text().splitlines()
    for pattern, reason in (line.split(": ", 1) for line in lines if not line.startswith("#")):
        for item in items:
            if fnmatch(item.name, pattern):
                item.add_marker(pytest.mark.skip(reason=reason))
