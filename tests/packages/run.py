"""Tests the Python and TypeScript packages and the example shop, each package on its own cluster.

Needs QUARTET_BIN, and the tools of `.ci/run` in PYTHONPATH and NODE_PATH.
"""

import argparse
import json
import sys
import tempfile
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from tests.lab import SHARDS, DevCluster

from .archives import install_python, install_typescript, node_modules, run


def run_on_cluster(directory: Path, *command: str | Path, shards: int = min(3, SHARDS)) -> None:
    with DevCluster("--shards", shards) as cluster:
        run(directory, *command, QUARTET_NODES=json.dumps(cluster.nodes))


def test_python(scratch: Path, slow: bool) -> None:
    pytest = (sys.executable, "-m", "pytest", "--disable-plugin-autoload", "--quiet", "--tb=short")
    run_on_cluster(install_python(scratch), *pytest, "-m", "slow" if slow else "not slow", "tests")


def test_typescript(scratch: Path, slow: bool) -> None:
    user = install_typescript(scratch)
    run(user, node_modules() / ".bin/tsc", "--project", "test")
    run_on_cluster(user, "node", "--test-reporter=spec", "test/slow.mjs" if slow else "test/index.mjs")
    if slow:
        run_on_cluster(user, "node", "--test-reporter=spec", "test/one-leader.mjs", shards=1)


def main() -> None:
    suites = {"python": test_python, "typescript": test_typescript}
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--only", choices=suites, help="test one package")
    parser.add_argument("--slow", action="store_true", help="run the tests of the soak instead")
    options = parser.parse_args()
    with tempfile.TemporaryDirectory(prefix="quartet-packages-") as scratch, ThreadPoolExecutor() as pool:
        names = [options.only] if options.only else suites
        for suite in [pool.submit(suites[name], Path(scratch, name), options.slow) for name in names]:
            suite.result()


if __name__ == "__main__":
    main()
