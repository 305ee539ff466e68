"""The events of a watch."""

from dataclasses import dataclass
from typing import Any, Literal, Self

from .replies import text


@dataclass(frozen=True)
class Change:
    """A key after a change."""

    id: str | None
    """The position to resume after; `None` until a listing is in sync."""
    key: bytes
    event: str
    """`listed`, or a keyspace notification such as `set`, `del` or `expired`."""
    type: str
    """The key's type; `none` if it is gone."""
    version: int
    expires_at_ms: int | None
    value: bytes | None
    """The value, if it is a string of at most 64 KiB."""

    @classmethod
    def parse(cls, position: str | None, entry: dict[str, Any]) -> Self:
        return cls(
            id=position,
            key=entry["key"],
            event=text(entry["event"]),
            type=text(entry["type"]),
            version=int(entry["version"]),
            expires_at_ms=int(entry["expires_at_ms"]) if "expires_at_ms" in entry else None,
            value=entry.get("value"),
        )


@dataclass(frozen=True)
class Status:
    """The state of a watch.

    * `ready`: it has started. Without an `id`, a listing follows: empty your copy.
    * `synced`: the listing is complete.
    * `progress`: the cluster has confirmed that nothing else changed up to `id`.
    * `behind`: it cannot get changes because of `error`, and keeps trying.
    * `reset`: its position was too old, so it starts again.
    """

    kind: Literal["ready", "synced", "progress", "behind", "reset"]
    id: str | None = None
    error: Exception | None = None
