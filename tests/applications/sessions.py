"""Web sessions at a node that is cut off for longer than their sliding expiry.

express-session with connect-redis uses an `eventual` level port, and Django's cache sessions one with the
ladder `linearizable, eventual`. Neither is changed. Active visitors must keep their sessions through the
partition and the return, and idle ones must lose them. Each test prints `ok NAME` or `not ok NAME: WHY`.
"""

import shlex
import subprocess
import threading
import time
from collections.abc import Callable
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import ExitStack, closing
from http.client import HTTPConnection
from pathlib import Path
from typing import Any

import django
import django.conf
import django.http
import django.test
import django.urls
import redis

from tests.lab import HOST, LIMIT_S, Results, free_port, start_cluster, wait_for

HERE = Path(__file__).resolve().parent


LADDER = "linearizable, eventual"
# At the ladder, a page of Django can take three seconds.
EXPIRY_S = 15
VISITORS = 6

# Requests a path with a visitor's cookie, and returns the number of clicks in the session.
Browser = Callable[[str], int]


def django_page(request: Any, page: str) -> Any:
    if page == "click":
        request.session["clicks"] = request.session.get("clicks", 0) + 1
    return django.http.HttpResponse(str(request.session.get("clicks", 0)))


urlpatterns = [django.urls.path("<page>", django_page)]


def start_django(url: str) -> Callable[[], Browser]:
    django.conf.settings.configure(
        SECRET_KEY="test",
        ALLOWED_HOSTS=["testserver"],
        ROOT_URLCONF=__name__,
        MIDDLEWARE=["django.contrib.sessions.middleware.SessionMiddleware"],
        CACHES={"default": {"BACKEND": "django.core.cache.backends.redis.RedisCache", "LOCATION": url}},
        SESSION_ENGINE="django.contrib.sessions.backends.cache",
        SESSION_COOKIE_AGE=EXPIRY_S,
        SESSION_SAVE_EVERY_REQUEST=True,
        DEBUG_PROPAGATE_EXCEPTIONS=True,
    )
    django.setup()

    def browser() -> Browser:
        # By default, a client also raises the exceptions of other threads.
        client = django.test.Client(raise_request_exception=False)
        return lambda path: int(client.get(path).content)

    return browser


def start_express(stack: ExitStack, url: str) -> Callable[[], Browser]:
    command = ["node", str(HERE / "session_server.js"), url, str(EXPIRY_S)]
    server = stack.enter_context(subprocess.Popen(command, stdout=subprocess.PIPE))
    stack.callback(server.kill)
    assert server.stdout
    port = int(server.stdout.readline())

    def browser() -> Browser:
        headers: dict[str, str] = {}

        def get(path: str) -> int:
            with closing(HTTPConnection(HOST, port, LIMIT_S)) as http:
                http.request("GET", path, headers=headers)
                response = http.getresponse()
                if cookie := response.getheader("Set-Cookie"):
                    headers["Cookie"] = cookie.partition(";")[0]
                return int(response.read())

        return get

    return browser


def browse(browser: Browser, clicks: int, keeps_clicking: bool, stopping: threading.Event) -> int:
    """Stays active, and returns the number of clicks. A page that only reads just renews the session."""
    while not stopping.wait(0.1):
        began, is_click = time.monotonic(), keeps_clicking or clicks == 0
        found = browser("/click" if is_click else "/read")
        clicks += is_click
        assert found == clicks, f"the session has {found} of {clicks} clicks, after {time.monotonic() - began:.1f} s"
    return clicks


def report(name: str, test: Callable[[], None]) -> None:
    with Results().case(name):
        test()


class Site:
    """Visitors who have a session before the partition. Half of the active ones only read."""

    def __init__(self, pool: ThreadPoolExecutor, browser: Callable[[], Browser], stopping: threading.Event) -> None:
        self.pool, self.browser, self.stopping = pool, browser, stopping
        self.idle = browser()
        self.idle("/click")
        self.clicks = {it: it("/click") for it in (browser() for _ in range(VISITORS))}
        self.active: dict[Browser, Future[int]] = {}

    def begin(self) -> None:
        for number, (browser, clicks) in enumerate(self.clicks.items()):
            self.active[browser] = self.pool.submit(browse, browser, clicks, number % 2 == 0, self.stopping)

    def add_visitor(self) -> None:
        browser = self.browser()
        self.active[browser] = self.pool.submit(browse, browser, 0, True, self.stopping)

    def check_idle(self) -> None:
        assert self.idle("/read") == 0, "the session has not expired"

    def check_active(self) -> None:
        for browser, visit in self.active.items():
            clicks, found = visit.result(), browser("/read")
            assert found == clicks, f"in the end, the session has {found} of {clicks} clicks"


def check_needs_quorum(browser: Browser) -> None:
    try:
        browser("/click")
    except redis.ResponseError as error:
        assert str(error).startswith("NOQUORUM"), error
    else:
        raise AssertionError("an isolated node has created the session")


def main() -> None:
    with ExitStack() as stack:
        ports = {ladder: free_port() for ladder in ("eventual", LADDER)}
        level_ports = shlex.join(f"--level-port={ladder}={port}" for ladder, port in ports.items())
        cluster = stack.enter_context(start_cluster(["--shards=4", "--shards=4", f"--shards=4 {level_ports}"]))
        victim, urls = cluster.victim, {ladder: f"redis://{HOST}:{port}" for ladder, port in ports.items()}
        browsers = start_express(stack, urls["eventual"]), start_django(urls[LADDER])
        pool, stopping = stack.enter_context(ThreadPoolExecutor(2 * VISITORS + 1)), threading.Event()
        stack.callback(stopping.set)
        express, site = (Site(pool, browser, stopping) for browser in browsers)
        # A strong write that is on its way at the cut has an unknown outcome, and would supersede the weak ones.
        cluster.converge()
        cluster.isolate()
        # Its strong writes then fail without being sent.
        wait_for("the node to notice", lambda: not victim.metric("peer_heard") and all(it["leader"] is None for it in victim.status()["shards"]))
        express.begin()
        site.begin()
        express.add_visitor()
        time.sleep(1.5 * EXPIRY_S)
        report("express-session: an idle session expires at an isolated node", express.check_idle)
        report("django: a new session needs a quorum", lambda: check_needs_quorum(site.browser()))
        cluster.heal()
        cluster.wait_until_ready(victim)
        time.sleep(EXPIRY_S / 3)
        stopping.set()
        cluster.converge()
        report("express-session: active sessions outlast a partition", express.check_active)
        report("django: active sessions outlast a partition", site.check_active)
        report("django: an idle session expires", site.check_idle)


if __name__ == "__main__":
    main()
