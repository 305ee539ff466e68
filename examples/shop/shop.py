"""A shop in which each feature uses the weakest consistency level that keeps it correct."""

import json
import sys
import threading
from collections.abc import Iterable
from wsgiref.simple_server import make_server
from wsgiref.types import StartResponse, WSGIEnvironment

from quartet_client import (
    BehindError,
    Change,
    NoQuorumError,
    Pipeline,
    Quartet,
    Status,
    UnknownOutcomeError,
    WSGISessions,
)
from redis import Redis, exceptions


class SoldOut(Exception):
    """The stock of this item does not cover the cart."""


class Shop:
    def __init__(self, db: Quartet) -> None:
        self.carts = db.at("causal, eventual")
        self.orders = db.at("linearizable")
        self.stock: dict[str, int] = {}
        self.stock_is_live = False

    def add(self, user: str, item: str) -> None:
        """Needs only one node. Additions on both sides of a partition add up when it heals."""
        self.carts.hincrby(f"cart:{user}", item, 1)

    def cart(self, user: str) -> dict[str, int]:
        """Includes the session's own additions, unless a partition keeps them from this node."""
        return {str(item): int(count) for item, count in self.carts.hgetall(f"cart:{user}").items()}

    def checkout(self, user: str) -> dict[str, int]:
        """Needs a quorum. Starts again if the cart or its stock changes, so it never oversells."""

        def buy(pipe: Pipeline) -> dict[str, int]:
            cart = {str(item): int(count) for item, count in pipe.hgetall(f"cart:{user}").items()}
            for item, count in cart.items():
                pipe.watch(f"stock:{item}")
                if int(pipe.get(f"stock:{item}") or 0) < count:
                    raise SoldOut(item)
            pipe.multi()
            for item, count in cart.items():
                pipe.decrby(f"stock:{item}", count)
                pipe.hincrby(f"bought:{user}", item, count)
            pipe.delete(f"cart:{user}")
            return cart

        return dict(self.orders.transaction(buy, f"cart:{user}", value_from_callable=True))

    def follow_stock(self) -> None:
        """Keeps a copy of the stock levels, so that showing them costs no request."""
        for event in self.orders.watch("stock:", initial=True):
            match event:
                case Status(kind="ready"):
                    self.stock = {}
                case Change(key=key, value=value):
                    self.stock[key.decode().removeprefix("stock:")] = int(value or 0)
            # Events have no ID while the watch is listing or cut off.
            self.stock_is_live = event.id is not None

    def route(self, method: str, path: str) -> tuple[str, object]:
        match method, *path.strip("/").split("/"):
            case "GET", "stock":
                return "200 OK", {"stock": dict(self.stock), "live": self.stock_is_live}
            case "GET", "cart", user:
                return "200 OK", self.cart(user)
            case "POST", "cart", user, item:
                self.add(user, item)
                return "200 OK", self.cart(user)
            case "POST", "checkout", user:
                return "200 OK", {"bought": self.checkout(user)}
        return "404 Not Found", {"error": "no such route"}

    def __call__(self, environ: WSGIEnvironment, start_response: StartResponse) -> Iterable[bytes]:
        try:
            status, body = self.route(environ["REQUEST_METHOD"], environ["PATH_INFO"])
        except SoldOut as item:
            status, body = "409 Conflict", {"error": f"not enough {item} in stock"}
        except (NoQuorumError, BehindError, exceptions.ConnectionError, exceptions.TimeoutError):
            status, body = "503 Service Unavailable", {"error": "try again later"}
        except UnknownOutcomeError:
            status, body = "504 Gateway Timeout", {"error": "this may have succeeded; check your cart"}
        start_response(status, [("Content-Type", "application/json")])
        return [json.dumps(body).encode() + b"\n"]


if __name__ == "__main__":
    if len(sys.argv) != 3:
        sys.exit("usage: shop.py NODE_HOST:PORT HTTP_PORT")
    db = Quartet(Redis.from_url(f"redis://{sys.argv[1]}", decode_responses=True))
    shop = Shop(db)
    threading.Thread(target=shop.follow_stock, daemon=True).start()
    make_server("127.0.0.1", int(sys.argv[2]), WSGISessions(shop, db)).serve_forever()
