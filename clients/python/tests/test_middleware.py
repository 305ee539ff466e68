"""The session cookie, through WSGI and ASGI."""

import asyncio
from http.cookies import SimpleCookie

import pytest
import redis.asyncio
from support import HOST, PORTS, forged, plain

from quartet_client import ASGISessions, AsyncQuartet, Quartet, WSGISessions


def wsgi(key, cookie):
    def streaming_app(environ, start_response):
        body = f"{db.current_session.token} {db.incr(key)}"
        start_response("200 OK", [])
        yield body.encode()

    headers, environ = {}, {"HTTP_COOKIE": cookie, "wsgi.url_scheme": "https"}
    with Quartet(plain(PORTS[0])) as db:
        [body] = WSGISessions(streaming_app, db)(environ, lambda _, added, __: headers.update(added))
        assert db.current_session.token is None
    return body.decode(), SimpleCookie(headers["set-cookie"])["quartet"]


def asgi(key, cookie):
    db, sent = AsyncQuartet(redis.asyncio.Redis(host=HOST, port=PORTS[0])), asyncio.Queue()

    async def app(scope, receive, send):
        async with db:
            body = f"{db.current_session.token} {(await db.pipeline().incr(key).execute())[0]}"
        await send({"type": "http.response.start", "status": 200})
        await send({"type": "http.response.body", "body": body.encode()})

    scope = {"type": "http", "scheme": "https", "headers": [(b"cookie", cookie.encode())]}
    asyncio.run(ASGISessions(app, db)(scope, None, sent.put))
    header = dict(sent.get_nowait()["headers"])[b"set-cookie"]
    return sent.get_nowait()["body"].decode(), SimpleCookie(header.decode())["quartet"]


@pytest.mark.parametrize("visit", [wsgi, asgi])
def test_the_cookie_carries_the_session_unless_it_is_rejected(visit, key):
    body, cookie = visit(key, "")
    assert (body, cookie["httponly"], cookie["secure"]) == ("None 1", True, True)
    assert visit(key, f"theme=dark; quartet={cookie.value}")[0] == f"{cookie.value} 2"
    for count, invalid in enumerate([forged(cookie.value), "tooshort", "%00 é"], start=3):
        body, replacement = visit(key, f"quartet={invalid}")
        assert body.endswith(f" {count}")
        assert plain(PORTS[0]).execute_command("SESSION", "RESUME", replacement.value) == b"OK"
