"""Turns a seed into commands. It never sees a reply, so a seed always gives the same commands."""

import re
from random import Random

from .arguments import JUNK, Arguments
from .command import Command
from .grammar import Expansion, parse
from .templates import FAMILIES

MUTATION_PROBABILITY = 0.08
PREFIXES = re.compile(r"(?:(\d+)\* )?(! )?(.*)")


def split(template: str) -> tuple[int, bool, str]:
    """The weight of a template, whether it may be mutated, and the rest."""
    match = PREFIXES.fullmatch(template)
    assert match
    return int(match[1] or 1), not match[2], match[3]


class Generator:
    """Each seed uses a few families only, so that their values grow and interact."""

    def __init__(self, random: Random, families: list[str]) -> None:
        self.random = random
        self.families = random.sample(families, min(len(families), random.choice((1, 2, 3, 4, 6))))
        if "keys" in families and "keys" not in self.families and random.random() < 0.3:
            self.families.append("keys")
        kinds = [kind for name in self.families for kind in FAMILIES[name].key_kinds]
        self.arguments = Arguments(random, kinds or ["str"])
        self.templates = [split(template) for name in self.families for template in FAMILIES[name].templates]
        self.weights = [weight for weight, _, _ in self.templates]

    def expand(self, template: str) -> Command:
        self.arguments.begin_command()
        expansion = Expansion(self.random, self.arguments.draw)
        expansion.expand(parse(template))
        return Command(tuple(expansion.arguments), tuple(self.arguments.keys))

    def command(self) -> Command:
        _, may_mutate, template = self.random.choices(self.templates, self.weights)[0]
        command = self.expand(template)
        if may_mutate and self.random.random() < MUTATION_PROBABILITY:
            return self.mutate(command)
        if self.random.random() < 0.05:
            return Command(tuple(word.lower() if word.isalpha() else word for word in command.argv), command.keys)
        return command

    def commands(self, at_most: int) -> list[Command]:
        return [self.command() for _ in range(self.random.randint(1, at_most))]

    def mutate(self, command: Command) -> Command:
        """Drops, repeats, replaces or appends one argument."""
        argv = list(command.argv)
        at = self.random.randrange(1, len(argv)) if len(argv) > 1 else 0
        match self.random.choice(("drop", "repeat", "replace", "replace", "append")) if at else "append":
            case "drop":
                del argv[at]
            case "repeat":
                argv.insert(at, argv[at])
            case "replace":
                argv[at] = self.random.choice(JUNK)
            case _:
                argv.append(self.random.choice(JUNK))
        # Any argument may have moved into the position of a key.
        return Command(tuple(argv), tuple(dict.fromkeys((*command.keys, *argv[1:]))))
