"""Reads replies in RESP2 or RESP3, with or without `decode_responses`."""

from dataclasses import dataclass
from typing import Any

from redis import ResponseError

from .errors import typed


def text(word: object) -> str:
    return word.decode(errors="replace") if isinstance(word, bytes) else str(word)


def fields(reply: Any) -> dict[str, Any]:
    """Reads a map, or a list of names and values."""
    pairs = reply.items() if isinstance(reply, dict) else zip(reply[::2], reply[1::2], strict=True)
    return {text(name): value for name, value in pairs}


def checked(reply: Any) -> Any:
    """Returns the reply, or raises it if it is an error."""
    if isinstance(reply, ResponseError):
        raise typed(reply)
    return reply


@dataclass(frozen=True)
class Achieved:
    """The metadata of a reply."""

    level: str
    """The level that was met."""
    tentative: bool
    """Whether the reply reflects unresolved writes."""
    version: int
    """The commit timestamp of the value."""
    as_of: int
    """The timestamp of the state that was read."""
    age_ms: int | None
    """An upper bound on the age of that state, if one is known."""
    node: int
    """The node whose state was used."""


def parse_metadata(reply: Any) -> tuple[Achieved, str | None]:
    """Reads the metadata of `META LINE`. Returns it with the session token."""
    level, state, node, version, as_of, age_ms, token, *_ = text(reply).split(" ")
    age = None if age_ms == "-" else int(age_ms)
    achieved = Achieved(level, state == "tentative", int(version), int(as_of), age, int(node))
    return achieved, None if token == "-" else token
