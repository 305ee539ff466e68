"""The files and the binary of earlier releases, from git."""

import os
import shutil
import subprocess
import tempfile
from pathlib import Path

from .machine import ROOT, TOOLS

PREVIOUS_RELEASE = "8c176bfe"
PREVIOUS_PROTOCOL = 16


def extract(commit: str, directory: Path, *paths: str) -> None:
    archive = subprocess.check_output(["git", "archive", commit, *paths], cwd=ROOT)
    subprocess.run(["tar", "-x"], input=archive, cwd=directory, check=True)


def released_binary() -> Path:
    """QUARTET_RELEASED_BIN, or a build of the previous release that is kept in target/gate."""
    if path := os.environ.get("QUARTET_RELEASED_BIN"):
        return Path(path).resolve()
    binary = TOOLS / f"releases/quartet-{PREVIOUS_RELEASE}"
    if not binary.exists():
        binary.parent.mkdir(parents=True, exist_ok=True)
        # Outside the repository, so that its cargo configuration does not apply.
        with tempfile.TemporaryDirectory(prefix="quartet-release-") as source:
            extract(PREVIOUS_RELEASE, Path(source))
            subprocess.run(["cargo", "build", "--locked", "--bin", "quartet", "--target-dir", "target"], cwd=source, check=True)
            partial = binary.with_suffix(".partial")
            shutil.copy(Path(source, "target/debug/quartet"), partial)
            partial.rename(binary)
    return binary
