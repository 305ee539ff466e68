"""Runs the Helm chart's check against a cluster, with a binary in place of the image."""

import os
import tempfile
from pathlib import Path

from tests.lab import ROOT, Node, attempt, expect, stdout_of
from tests.lab.processes import Completed

SCRIPT = ROOT / "packaging/helm/quartet/files/check.sh"


def run_check(binary: Path, node: Node) -> Completed:
    with tempfile.TemporaryDirectory() as image:
        Path(image, "quartet").symlink_to(binary)
        environment = {"NAME": "quartet", "DOMAIN": "localhost", "COUNT": "3", "POD_NAMESPACE": "default"}
        return attempt("sh", SCRIPT, f"--at={node.at}", limit_s=120, PATH=f"{image}:{os.environ['PATH']}", **environment)


def expect_accepted(binary: Path, node: Node) -> None:
    stdout_of(run_check(binary, node))


def expect_too_old(binary: Path, node: Node) -> None:
    done = run_check(binary, node)
    expect(done.returncode == 1 and "this image cannot open the cluster's data" in done.stdout, done)


def expect_too_new(binary: Path, node: Node) -> None:
    done = run_check(binary, node)
    expect(done.returncode == 1 and "Finish that upgrade first" in done.stdout, done)
