"""A bucket in MinIO, behind a relay that records the requests, and a service that issues credentials. All are on loopback."""

import http.client
import json
import os
import re
import threading
import time
from collections.abc import Callable
from contextlib import ExitStack, closing
from datetime import UTC, datetime, timedelta
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer
from pathlib import Path
from urllib.parse import urlencode

from tests.lab import HOST, TOOLS, Process, free_port, output, wait_for

BUCKET = "backups"
KEY, SECRET = "quartet", "the-secret-of-the-test"
Response = tuple[int, list[tuple[str, str]], bytes]


def serve(stack: ExitStack, respond: Callable[[BaseHTTPRequestHandler, bytes], Response]) -> str:
    """Starts an HTTP server, and returns its URL."""

    class Handler(BaseHTTPRequestHandler):
        def do_GET(self) -> None:
            status, headers, body = respond(self, self.rfile.read(int(self.headers.get("Content-Length", 0))))
            self.send_response_only(status)
            for name, value in [*headers, ("Content-Length", str(len(body)))]:
                self.send_header(name, value)
            self.end_headers()
            self.wfile.write(body)

        do_PUT = do_POST = do_DELETE = do_GET

    class Server(ThreadingHTTPServer):
        request_queue_size = 64

    server = stack.enter_context(Server((HOST, 0), Handler))
    threading.Thread(target=server.serve_forever, daemon=True).start()
    stack.callback(server.shutdown)
    return f"http://{HOST}:{server.server_port}"


class Minio:
    """The test itself needs no signatures, because the bucket is public. Signed requests are still checked."""

    def __init__(self, stack: ExitStack, directory: Path) -> None:
        self.stack, self.at = stack, f"{HOST}:{free_port()}"
        settings = {"MINIO_ROOT_USER": KEY, "MINIO_ROOT_PASSWORD": SECRET, "MINIO_BROWSER": "off", "MINIO_UPDATE": "off", "MINIO_CI_CD": "on"}
        command = [TOOLS / "minio/bin/minio", "server", "--address", self.at, "--certs-dir", directory / "certs", directory / "minio"]
        self.process = stack.enter_context(Process(command, directory / "minio.log", env=os.environ | settings))
        wait_for("MinIO", lambda: self.process.running() and self.request("GET", "/minio/health/cluster")[0] == 200)
        self.signed("PUT", f"/{BUCKET}")
        public = {"Effect": "Allow", "Principal": "*", "Action": "s3:*", "Resource": [f"arn:aws:s3:::{BUCKET}", f"arn:aws:s3:::{BUCKET}/*"]}
        self.signed("PUT", f"/{BUCKET}?policy=", json.dumps({"Version": "2012-10-17", "Statement": [public]}))
        # The method and the target of each request through the relay.
        self.requests: list[tuple[str, str]] = []
        # If set, the relay responds with this status and code.
        self.error: tuple[int, str] | None = None
        # How long the relay holds each download, and the most that it has held at once.
        self.delay_s, self.most_downloads = 0.0, 0
        self._downloads: list[None] = []
        self.endpoint = serve(stack, self._relay)

    def request(self, method: str, target: str, body: bytes = b"", headers: dict[str, str] | None = None) -> Response:
        with closing(http.client.HTTPConnection(self.at)) as connection:
            connection.request(method, target, body, headers or {})
            response = connection.getresponse()
            kept = [(name, value) for name, value in response.getheaders() if name.lower() in ("etag", "content-type")]
            return response.status, kept, response.read()

    def signed(self, method: str, target: str, body: str = "", service: str = "s3") -> str:
        login = ("--aws-sigv4", f"aws:amz:us-east-1:{service}", "--user", f"{KEY}:{SECRET}")
        unsigned = ("--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD") if service == "s3" else ()
        return output("curl", "--silent", "--fail-with-body", "--noproxy", "*", *login, *unsigned, "--request", method, "--data-raw", body, f"http://{self.at}{target}")

    def _relay(self, handler: BaseHTTPRequestHandler, body: bytes) -> Response:
        self.requests.append((handler.command, handler.path))
        if self.error:
            return self.error[0], [], f"<Error><Code>{self.error[1]}</Code></Error>".encode()
        if handler.command == "GET" and "list-type" not in handler.path:
            self._downloads.append(None)
            self.most_downloads = max(self.most_downloads, len(self._downloads))
            time.sleep(self.delay_s)
            self._downloads.pop()
        return self.request(handler.command, handler.path, body, dict(handler.headers))

    def put(self, key: str, content: bytes = b"") -> None:
        assert self.request("PUT", f"/{BUCKET}/{key}", content)[0] == 200

    def keys(self, prefix: str = "") -> list[str]:
        """The first thousand."""
        return re.findall("<Key>(.*?)</Key>", self.request("GET", f"/{BUCKET}?list-type=2&prefix={prefix}")[2].decode())

    def empty(self) -> None:
        for key in self.keys():
            self.request("DELETE", f"/{BUCKET}/{key}")

    def session(self, *actions: str) -> dict[str, str]:
        """Temporary credentials that allow these actions, under the names that STS gives them."""
        policy = {"Version": "2012-10-17", "Statement": [{"Effect": "Allow", "Action": actions, "Resource": "arn:aws:s3:::*"}]}
        reply = self.signed("POST", "/", urlencode({"Action": "AssumeRole", "Version": "2011-06-15", "Policy": json.dumps(policy)}), "sts")
        return dict(re.findall("<(AccessKeyId|SecretAccessKey|SessionToken)>(.*?)<", reply))

    def issuer(self, issued: list[str]) -> str:
        """The URL of a service that acts as STS and as a container's agent. Its credentials claim to last for two seconds."""

        def respond(handler: BaseHTTPRequestHandler, body: bytes) -> Response:
            issued.append(body.decode() or handler.headers["Authorization"])
            fields = self.session("s3:*") | {"Expiration": (datetime.now(UTC) + timedelta(seconds=2)).isoformat()}
            xml = "".join(f"<{name}>{value}</{name}>" for name, value in fields.items())
            return 200, [], (xml if body else json.dumps(fields | {"Token": fields["SessionToken"]})).encode()

        return serve(self.stack, respond)
