"""Builds the wheel and the npm tarball, and installs them in a directory outside the checkout."""

import os
import shutil
import subprocess
import sys
from pathlib import Path

from tests.lab import ROOT

PIP = (sys.executable, "-m", "pip", "--quiet", "--disable-pip-version-check")
STEP_LIMIT_S = 600


def run(directory: Path, *command: str | Path, **variables: str) -> None:
    """Prints the output in one piece, because suites run in parallel."""
    result = subprocess.run(
        command,
        cwd=directory,
        env=os.environ | variables,
        capture_output=True,
        text=True,
        timeout=STEP_LIMIT_S,
    )
    print(result.stdout + result.stderr, end="")
    result.check_returncode()


def node_modules() -> Path:
    return Path(os.environ["NODE_PATH"])


def install_python(scratch: Path) -> Path:
    """Returns a directory with the installed package, its tests and the example application."""
    source, user = _copy("python", "tests", scratch)
    run(source, *PIP, "wheel", "--no-index", "--no-deps", "--no-build-isolation", ".")
    options = ("--no-index", "--no-deps", "--root-user-action=ignore", "--target", user)
    run(user, *PIP, "install", *options, *source.glob("*.whl"))
    shutil.copy(source / "pyproject.toml", user)
    shutil.copytree(ROOT / "tests/lab", user / "tests/lab")
    for path in (ROOT / "examples/shop").glob("*.py"):
        shutil.copy(path, user / "tests")
    return user


def install_typescript(scratch: Path) -> Path:
    """Lints and compiles the package. Returns a directory with the installed package and its tests."""
    source, user = _copy("typescript", "test", scratch)
    (source / "node_modules").symlink_to(node_modules())
    run(source, node_modules() / ".bin/eslint", "src")
    run(source, "npm", "pack", "--silent", "--offline")
    options = ("--silent", "--offline", "--no-audit", "--legacy-peer-deps", "--prefix", user)
    run(user, "npm", "install", *options, *source.glob("*.tgz"))
    for name in ("ioredis", "express", "@types"):
        (user / "node_modules" / name).symlink_to(node_modules() / name)
    return user


def _copy(language: str, tests: str, scratch: Path) -> tuple[Path, Path]:
    source, user = scratch / "source", scratch / "user"
    generated = shutil.ignore_patterns("node_modules", "dist", "__pycache__", "*.tgz", "*.whl")
    shutil.copytree(ROOT / "clients" / language, source, ignore=generated)
    shutil.copytree(source / tests, user / tests)
    return source, user
