"""The commands of a page of the manual, with the output that it shows.

In a `console` block, a command follows `$ `, indented lines directly below continue it, and the
other lines are its output. There, `…` stands for any text, and a date and time for any other. An
`sh` block is one command, whose output is not shown.
"""

import re
from typing import NamedTuple

BLOCK = re.compile(r"^```(console|sh)\n(.*?)^```", re.MULTILINE | re.DOTALL)
COMMAND = re.compile(r"\$ (.*\n(?: .*\n)*)((?:(?!\$ ).*\n)*)")
TIME = re.compile(r"\d{4}-\d\d-\d\d[ T]\d\d[:-]\d\d[:-]\d\d\.\d{3}")


class Step(NamedTuple):
    command: str
    shown: str | None

    def accepts(self, printed: str, exit_code: int) -> bool:
        """A command may fail only if the page shows how."""
        if self.shown is None:
            return exit_code == 0
        pattern = ".*".join(map(re.escape, TIME.sub("TIME", self.shown).split("…")))
        return bool(re.fullmatch(pattern, TIME.sub("TIME", printed), re.DOTALL)) and (exit_code == 0 or bool(self.shown))


def steps(page: str, languages: tuple[str, ...]) -> list[Step]:
    found: list[Step] = []
    for language, text in BLOCK.findall(page):
        if language in languages:
            found += [Step(text, None)] if language == "sh" else [Step(*parts) for parts in COMMAND.findall(text)]
    return found
