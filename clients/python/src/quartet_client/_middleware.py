"""Middleware that gives each browser a session, and carries its token in a cookie.

The cookie is written with the response's headers, so it does not cover later commands.
"""

from collections.abc import Awaitable, Callable, Iterable, Iterator, MutableMapping
from contextvars import Context, copy_context
from dataclasses import dataclass
from typing import Any
from wsgiref.types import StartResponse, WSGIApplication, WSGIEnvironment

from ._core.session import Session
from ._view import View

_Message = MutableMapping[str, Any]
_Receive = Callable[[], Awaitable[_Message]]
_Send = Callable[[_Message], Awaitable[None]]


class _Cookie:
    def __init__(self, name: str, header: str, secure: bool) -> None:
        pairs = (pair.strip().partition("=") for pair in header.split(";"))
        self._received = next((value for key, _, value in pairs if key == name), None)
        self._name = name
        self._attributes = "Path=/; HttpOnly; SameSite=Lax" + ("; Secure" if secure else "")
        self.session = Session(self._received, drop_invalid=True)

    def headers(self) -> list[tuple[str, str]]:
        token = self.session.token
        if token == self._received:
            return []
        return [("set-cookie", f"{self._name}={token or '; Max-Age=0'}; {self._attributes}")]


@dataclass
class _Body:
    """Keeps a streamed response in its session, whichever thread reads it."""

    chunks: Iterable[bytes]
    context: Context

    def __iter__(self) -> Iterator[bytes]:
        chunks = self.context.run(lambda: iter(self.chunks))
        while (chunk := self.context.run(lambda: next(chunks, None))) is not None:
            yield chunk

    def close(self) -> None:
        if close := getattr(self.chunks, "close", None):
            self.context.run(close)


@dataclass(eq=False)
class WSGISessions:
    """Runs each request in the session of its cookie. An invalid cookie starts a new session."""

    app: WSGIApplication
    db: View
    cookie: str = "quartet"

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        cookie = _Cookie(self.cookie, environ.get("HTTP_COOKIE", ""), environ["wsgi.url_scheme"] == "https")

        def start(status: str, headers: list[tuple[str, str]], exc_info: Any = None) -> Any:
            return start_response(status, headers + cookie.headers(), exc_info)

        with self.db.session(cookie.session):
            context = copy_context()
        return _Body(context.run(self.app, environ, start), context)


@dataclass(eq=False)
class ASGISessions:
    """Runs each request or WebSocket in the session of its cookie, like `WSGISessions`."""

    app: Callable[[_Message, _Receive, _Send], Awaitable[None]]
    db: View
    cookie: str = "quartet"

    async def __call__(self, scope: _Message, receive: _Receive, send: _Send) -> None:
        if scope["type"] not in ("http", "websocket"):
            return await self.app(scope, receive, send)
        header = b";".join(value for name, value in scope["headers"] if name == b"cookie")
        cookie = _Cookie(self.cookie, header.decode("latin-1"), scope.get("scheme") in ("https", "wss"))

        async def send_with_cookie(message: _Message) -> None:
            if message["type"] in ("http.response.start", "websocket.accept"):
                added = [(name.encode(), value.encode()) for name, value in cookie.headers()]
                message = {**message, "headers": [*message.get("headers", ()), *added]}
            await send(message)

        with self.db.session(cookie.session):
            await self.app(scope, receive, send_with_cookie)
