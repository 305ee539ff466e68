"""A generated command, and the context in which it runs."""

from dataclasses import dataclass
from functools import cached_property

from tests.lab import Argv, show, words

CONTAINERS = frozenset(("CLIENT", "FUNCTION", "MEMORY", "OBJECT", "PUBSUB", "SCRIPT", "XGROUP", "XINFO"))
# These depend on every key of the database.
WHOLE_DATABASE = frozenset(("DBSIZE", "FLUSHALL", "FLUSHDB", "KEYS", "RANDOMKEY", "SCAN"))


@dataclass(frozen=True)
class Command:
    argv: Argv
    keys: tuple[bytes, ...] = ()

    @cached_property
    def upper(self) -> Argv:
        return tuple(argument.upper() for argument in self.argv)

    @cached_property
    def name(self) -> str:
        """In upper case, with the subcommand if there is one: `XINFO STREAM`."""
        name = self.upper[0].decode("latin-1")
        return f"{name} {self.upper[1].decode('latin-1')}" if name in CONTAINERS and len(self.argv) > 1 else name

    def has(self, *options: str) -> bool:
        """Whether any of these words is among the arguments."""
        return any(option.encode() in self.upper[1:] for option in options)

    def after(self, option: str) -> list[bytes]:
        """The argument that follows each occurrence of an option."""
        return [value for word, value in zip(self.upper[1:], self.argv[2:], strict=False) if word == option.encode()]

    @property
    def reads_unnamed_keys(self) -> bool:
        return self.name in WHOLE_DATABASE or (self.name in ("SORT", "SORT_RO") and self.has("BY", "GET"))

    def __str__(self) -> str:
        return show(self.argv)


def command(*arguments: bytes | str | int, keys: tuple[bytes, ...] = ()) -> Command:
    return Command(words(*arguments), keys)


@dataclass(frozen=True)
class Context:
    """`mode` is `plain`, `pipeline`, `multi` or `script`."""

    mode: str
    node: int
    database: int
    protocol: int
    standalone: bool = False
    http: bool = False
    # For EXEC: the state of the watched keys, and the commands on them since WATCH.
    watched_unchanged: bool = False
    since_watch: tuple[Command, ...] = ()

    def __str__(self) -> str:
        port = ", HTTP" if self.http else ", standalone port" * self.standalone
        return f"{self.mode}, node {self.node + 1}{port}, database {self.database}, RESP{self.protocol}"
