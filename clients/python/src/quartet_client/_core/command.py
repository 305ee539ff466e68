"""One command of redis-py: its key, its class, and the decoding of its reply."""

from collections.abc import Callable, Mapping
from typing import Any

from redis import DataError, ResponseError
from redis.client import EMPTY_RESPONSE, NEVER_DECODE

from . import command_table as table
from .errors import typed
from .replies import text
from .sizes import CARRY_VALUES, checked_size

Callbacks = Mapping[str, Callable[..., Any]]

# The position of the first option, after the names of a group and a consumer.
_STREAM_OPTIONS = {"xread": 1, "xreadgroup": 4}


class Command:
    """Takes the arguments of redis-py's `execute_command`."""

    def __init__(self, *args: Any, **options: Any) -> None:
        self._full_name = text(args[0])
        self._options = options
        self.words: list[Any] = [*self._full_name.split(), *args[1:]]
        self.name: str = self.words[0].lower()
        if self.name in table.REJECTED or "@" in self.name:
            raise DataError(f"cannot send '{self.name}'; use at(), session(), pipeline() or db.client")
        self.size = checked_size(self.name, self.words)
        self.carries_values = self.name in CARRY_VALUES
        self.is_plain = self.name in table.PLAIN
        self.is_binary = NEVER_DECODE in options
        self.is_empty = EMPTY_RESPONSE in options
        self.may_write = self.name not in table.READS and self.name not in table.OTHER_READS
        self.blocks = self.name in table.BLOCKING or "block" in self._stream_options()
        position = self._key_position()
        self.key = self.words[position] if position and position < len(self.words) else None
        """The key for WITH; `None` if WITH does not accept the command."""

    def decode(self, reply: Any, callbacks: Callbacks) -> Any:
        """Converts a reply to redis-py's usual result. Errors are returned, not raised."""
        if self.is_empty:
            return self._options[EMPTY_RESPONSE]
        if isinstance(reply, ResponseError):
            return typed(reply)
        callback = callbacks.get(self._full_name)
        options = {name: value for name, value in self._options.items() if name not in ("keys", NEVER_DECODE)}
        return callback(reply, **options) if callback else reply

    def _key_position(self) -> int | None:
        if self.name in _STREAM_OPTIONS:
            return _STREAM_OPTIONS[self.name] + len(self._stream_options()) + 1
        if self.name in table.KEY_COUNT_IS_FIRST:
            return self._after_key_count(1)
        if self.name in table.KEY_COUNT_IS_SECOND:
            return self._after_key_count(2)
        if self.name in table.KEY_IS_SECOND:
            return 2
        return 1 if self.name in table.READS or self.name in table.WRITES else None

    def _after_key_count(self, at: int) -> int | None:
        return at + 1 if at < len(self.words) and text(self.words[at]) != "0" else None

    def _stream_options(self) -> list[str]:
        if self.name not in _STREAM_OPTIONS:
            return []
        words = [text(word).lower() for word in self.words[_STREAM_OPTIONS[self.name] :]]
        return words[: words.index("streams")] if "streams" in words else words
