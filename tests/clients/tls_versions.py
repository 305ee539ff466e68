"""sslscan must find TLS 1.2 and 1.3 on the client ports, and nothing older."""

from xml.etree import ElementTree

from tests.lab import output

from .expect import holds, same

OFFERED = {"ssl 2": "0", "ssl 3": "0", "tls 1.0": "0", "tls 1.1": "0", "tls 1.2": "1", "tls 1.3": "1"}


def scan(host, port):
    report = ElementTree.fromstring(output("sslscan", "--xml=-", "--no-groups", "--timeout=60", f"{host}:{port}"))
    same({f"{it.get('type')} {it.get('version')}": it.get("enabled") for it in report.iter("protocol")}, OFFERED)
    ciphers = [(it.get("sslversion"), it.get("cipher")) for it in report.iter("cipher")]
    same({version for version, _ in ciphers}, {"TLSv1.2", "TLSv1.3"})
    for _, name in ciphers:
        holds(name.startswith(("TLS_", "ECDHE-")), f"{name} has no forward secrecy")
        holds("GCM" in name or "POLY1305" in name, f"{name} is no AEAD cipher")


def test_the_resp_port(cluster):
    scan(*cluster.resp(0))


def test_the_http_port(cluster):
    scan(*cluster.http(0))
