"""Runs the commands of the README, the tutorial and the recipes, and compares their output.

The pages name fixed ports, so each runs in a network namespace of its own, which needs root. Its
process namespace ends whatever it leaves running. Arguments select pages by a part of their path.

List a new page in PAGES. transcript.py describes how a page shows commands and their output.
"""

import os
import pty
import re
import subprocess
import sys
from contextlib import ExitStack, suppress
from pathlib import Path
from typing import NamedTuple

from tests.lab import ROOT, Results, expect, quartet_binary, run_suite, scratch

from .transcript import Step, steps

LIMIT_S = 300
END = "end of a step: "
# A line that shows progress, up to the sequence that erases it.
ERASED = re.compile(r".*\r\x1b\[K")


class Page(NamedTuple):
    path: str
    # The `sh` block of the README builds and tests the project, which CI does itself.
    languages: tuple[str, ...] = ("console", "sh")
    starts_cluster: bool = False


PAGES = [
    Page("README.md", languages=("console",)),
    Page("docs/start/tutorial.md", starts_cluster=True),
    Page("docs/concepts/levels.md"),
    Page("docs/concepts/sessions.md"),
    Page("docs/guide/recipes.md"),
    Page("docs/guide/json.md"),
]


def run_in_terminal(script: Path) -> str:
    """Programs such as `redis-cli` print differently into a pipe."""
    reader, terminal = pty.openpty()
    command = ["timeout", "--signal", "KILL", str(LIMIT_S), "unshare", "--net", "--pid", "--mount-proc", "--kill-child", "bash", str(script)]
    environment = os.environ | {"QUARTET_BIN": str(quartet_binary()), "TERM": "dumb", "NO_COLOR": "1"}
    printed = bytearray()
    with subprocess.Popen(command, cwd=script.parent, env=environment, stdin=subprocess.DEVNULL, stdout=terminal, stderr=terminal):
        os.close(terminal)
        # Reading fails once all processes have closed the terminal.
        with suppress(OSError), open(reader, "rb", buffering=0) as output:
            while piece := output.read(4096):
                printed += piece
    return ERASED.sub("", printed.decode().replace("\r\n", "\n"))


def check(page: Page) -> None:
    with ExitStack() as stack:
        directory = scratch(stack)
        listed = steps((ROOT / page.path).read_text().replace("/tmp/", f"{directory}/"), page.languages)
        expect(listed, "the page has no commands")
        listed = [Step("start_cluster\n", None)] * (not page.starts_cluster) + listed
        commands = "".join(f'{step.command}echo "{END}$?"\n' for step in listed)
        script = directory / "page.sh"
        script.write_text(Path(__file__).with_name("shell.sh").read_text() + commands)
        printed = run_in_terminal(script)
    ended = re.findall(rf"(.*?){END}(\d+)\n", printed, re.DOTALL)
    differences = [
        f"$ {step.command}shown:\n{step.shown or ''}printed, with the exit code {code}:\n{text}"
        for step, (text, code) in zip(listed, ended, strict=False)
        if not step.accepts(text, int(code))
    ]
    expect(not differences, "\n".join(differences))
    expect(len(ended) == len(listed), f"only {len(ended)} of {len(listed)} commands ended:\n{printed[-2000:]}")


def main(results: Results) -> None:
    for page in PAGES:
        if any(part in page.path for part in sys.argv[1:] or [""]):
            with results.case(page.path):
                check(page)


if __name__ == "__main__":
    run_suite(main)
