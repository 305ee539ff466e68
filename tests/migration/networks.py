"""Cases about the way to the source: connections that end, and the certificates that servers really have."""

import os
import signal
import socket
import threading
from contextlib import closing
from pathlib import Path

from tests.lab import HOST, Proxy, free_port, output

from .rig import DEADLINE, DEBUG, Rig


class Unreliable(Proxy):
    """Ends a connection at every twentieth request."""

    requests, lock = 0, threading.Lock()

    def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        with self.lock:
            self.requests += is_request
            is_cut = is_request and self.requests % 20 == 0
        if is_cut:
            source.shutdown(socket.SHUT_RDWR)
        sink.sendall(data)


def broken_connections(rig: Rig) -> None:
    source, target = rig.source(*DEBUG), rig.cluster()
    source.run(("SELECT", 2), ("DEBUG", "POPULATE", 10_000))
    rig.follow(source)
    proxy = rig.enter_context(closing(Unreliable(source.socket.getpeername())))
    verify = ("migrate", "verify", f"redis://{HOST}:{proxy.port}", *DEADLINE)
    assert "none differs" in rig.quartet(*verify) and proxy.requests > 40
    target.run(("QUARTET", "MIGRATION", "ATTACH"), ("SELECT", 2), ("SET", "key:7", "other"))
    # A source that fails at the first contact counts as unreachable, so each run begins a new count.
    proxy.requests = 0
    assert '"key:7"' in rig.quartet(*verify, code=3)


class Killing(Proxy):
    """Kills a process at the twentieth request."""

    requests, victim = 0, 0

    def forward(self, data: bytes, source: socket.socket, sink: socket.socket, is_request: bool) -> None:
        self.requests += is_request
        if is_request and self.requests == 20:
            os.kill(self.victim, signal.SIGKILL)
        sink.sendall(data)


def killed_node(rig: Rig) -> None:
    """It is the node that `verify` reads from."""
    source, target = rig.source(*DEBUG), rig.cluster("--nodes", "5")
    source.require("DEBUG", "POPULATE", 10_000)
    rig.follow(source)
    proxy = rig.enter_context(closing(Killing(source.socket.getpeername())))
    proxy.victim = int(target.info("server", "process_id"))
    assert "10000 keys compared, and none differs" in rig.quartet("migrate", "verify", f"redis://{HOST}:{proxy.port}", *DEADLINE)
    assert proxy.requests > 40


def make_certificate(base: Path, has_extensions: bool) -> Path:
    """A self-signed certificate with OpenSSL's defaults."""
    key, request, certificate = (base.with_suffix(suffix) for suffix in (".key", ".csr", ".crt"))
    new = ("openssl", "req", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=redis", "-keyout", key)
    if has_extensions:
        output(*new, "-x509", "-out", certificate)
    else:
        output(*new, "-out", request)
        output("openssl", "x509", "-req", "-in", request, "-signkey", key, "-out", certificate)
    return certificate


def certificates(rig: Rig) -> None:
    rig.cluster()

    def serve(certificate: Path) -> str:
        port = free_port()
        files = ("--tls-cert-file", certificate, "--tls-key-file", certificate.with_suffix(".key"))
        rig.source("--tls-port", port, *files, "--tls-auth-clients", "no")
        return f"rediss://{HOST}:{port}"

    signed = [make_certificate(rig.directory / name, name == "own-ca") for name in ("own-ca", "version-1")]
    for certificate, other in (signed, reversed(signed)):
        source = serve(certificate)
        rig.quartet("migrate", "check", source, "--source-cacert", certificate)
        assert "certificate" in rig.quartet("migrate", "check", source, "--source-cacert", other, code=5)

    key, request, certificate = (rig.directory / f"named.{suffix}" for suffix in ("key", "csr", "crt"))
    name = ("-subj", "/CN=cache", "-addext", "subjectAltName=DNS:cache.example")
    output("openssl", "req", "-newkey", "rsa:2048", "-nodes", *name, "-keyout", key, "-out", request)
    issuer = ("-CA", signed[0], "-CAkey", signed[0].with_suffix(".key"), "-copy_extensions", "copy")
    output("openssl", "x509", "-req", "-in", request, *issuer, "-out", certificate)
    named = (serve(certificate), "--source-cacert", signed[0])
    rig.quartet("migrate", "check", *named, "--source-sni", "other.example", code=5)
    follower = rig.caught_up(rig.spawn(rig.binary, "migrate", "follow", *named, "--source-sni", "cache.example"))
    rig.quartet("migrate", "finish", *named, "--source-sni", "cache.example", *DEADLINE)
    rig.ended(follower)
