"""Runs a shop at each node of a real cluster. `tests/packages/run.py` provides `support`."""

import json
import subprocess
import sys
from concurrent.futures import ThreadPoolExecutor
from contextlib import closing, suppress
from http.client import HTTPConnection
from pathlib import Path
from urllib.parse import urlsplit

import pytest
from quartet_client import Quartet
from support import NODES, PORTS, isolated, plain, until
from tests.lab import free_port

from shop import Shop


class Browser:
    cookie = ""

    def __call__(self, method, url):
        """Returns the body, the status of an error, or None if the shop is not listening."""
        address = urlsplit(url)
        with suppress(ConnectionRefusedError), closing(HTTPConnection(address.netloc)) as connection:
            connection.request(method, address.path, headers={"Cookie": self.cookie})
            response = connection.getresponse()
            self.cookie = response.getheader("Set-Cookie", self.cookie).split(";")[0]
            return json.load(response) if response.status == 200 else response.status


@pytest.fixture(scope="module")
def shops(request):
    urls = []
    for node in NODES:
        port = free_port()
        module = f"{Path(__file__).parent.name}.shop"
        process = subprocess.Popen([sys.executable, "-m", module, node["resp"], str(port)])
        request.addfinalizer(process.wait)
        request.addfinalizer(process.kill)
        urls.append(f"http://127.0.0.1:{port}")
    until(lambda: all(Browser()("GET", f"{url}/stock") for url in urls))
    return urls


def shows(shop, item, count):
    page = Browser()("GET", f"{shop}/stock")
    return page["live"] and page["stock"].get(item) == count


def checkout(browser, shop, user):
    """Repeats a checkout until it is decided."""
    answers = iter(lambda: browser("POST", f"{shop}/checkout/{user}"), None)
    return until(lambda: (answer := next(answers)) not in (503, 504) and answer)


def test_twelve_buyers_get_five_teapots(shops):
    def buy(user):
        browser = Browser()
        assert browser("POST", f"{shops[user % 3]}/cart/{user}/teapot") == {"teapot": 1}
        return checkout(browser, shops[(user + 1) % 3], user)

    plain(PORTS[0]).set("stock:teapot", 5)
    with ThreadPoolExecutor(12) as pool:
        assert list(pool.map(buy, range(12))).count(409) == 7
    assert plain(PORTS[0]).exists(*(f"bought:{user}" for user in range(12))) == 5
    until(lambda: all(shows(shop, "teapot", 0) for shop in shops))


def test_the_cart_works_in_a_partition_and_the_checkout_waits(shops):
    phone, laptop, majority, minority = Browser(), Browser(), shops[0], shops[2]
    plain(PORTS[0]).set("stock:mug", 3)
    until(lambda: shows(minority, "mug", 3))
    with isolated(3):
        assert phone("POST", f"{minority}/cart/ada/mug") == {"mug": 1}
        assert laptop("POST", f"{majority}/cart/ada/mug") == {"mug": 1}
        # The laptop's session is ahead of this node.
        assert laptop("GET", f"{minority}/cart/ada") == {"mug": 1}
        assert phone("POST", f"{minority}/checkout/ada") == 503
        until(lambda: not phone("GET", f"{minority}/stock")["live"])
    until(lambda: phone("GET", f"{majority}/cart/ada") == {"mug": 2})
    checkout(phone, minority, "ada")
    until(lambda: shows(minority, "mug", 1))


def test_a_shop_without_its_node_is_unavailable():
    port = free_port()
    statuses = []
    with Quartet(plain(port, retry=None), retry_for=0) as db:
        Shop(db)(
            {"REQUEST_METHOD": "GET", "PATH_INFO": "/cart/ada"}, lambda status, _: statuses.append(status)
        )
    assert statuses == ["503 Service Unavailable"]
