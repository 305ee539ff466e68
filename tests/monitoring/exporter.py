"""The Redis exporter of Prometheus scrapes a node over TLS, as a user with few permissions."""

import re

from tests.lab import HOST, LIMIT_S, free_port, wait_for

from .nodes import PASSWORD, MonitoredCluster
from .prometheus import HTTP, spawn

# Samples that must be positive.
POSITIVE = [
    "redis_up",
    "redis_connected_clients",
    "redis_memory_used_bytes",
    'redis_db_keys{db="db0"}',
    "redis_keyspace_hits_total",
    'redis_commands_total{cmd="get"}',
    'redis_commands_duration_seconds_total{cmd="set"}',
    'redis_commands_failed_calls_total{cmd="lpush"}',
    'redis_errors_total{err="WRONGTYPE"}',
    'redis_latency_percentiles_usec{cmd="set",quantile="99"}',
]


def check(cluster: MonitoredCluster) -> None:
    node, port = cluster.nodes[0], free_port()
    cluster.change("SET", "exported", "text")
    with node.connect() as connection:
        for _ in range(10):
            connection.call("GET", "exported")
        assert connection.call("LPUSH", "exported", "item").is_error
    options = [f"-web.listen-address={HOST}:{port}", f"-redis.addr=rediss://{node.at}"]
    options += ["-redis.user=exporter", f"-tls-ca-cert-file={cluster.ca}"]
    spawn(cluster, "prometheus-redis-exporter", options, REDIS_PASSWORD=PASSWORD)

    def scrape() -> dict[str, str]:
        with HTTP.open(f"http://{HOST}:{port}/metrics", timeout=LIMIT_S) as response:
            return dict(re.findall(r"^(redis_.*) (\S+)$", response.read().decode(), re.MULTILINE))

    wait_for("the exporter", scrape)
    samples = scrape()
    errors = {name: value for name, value in samples.items() if "last_scrape_error" in name}
    assert errors == {'redis_exporter_last_scrape_error{err=""}': "0"}, errors
    missing = [name for name in POSITIVE if float(samples.get(name, 0)) <= 0]
    assert not missing, f"missing or zero: {missing}"
    log = (cluster.directory / "prometheus-redis-exporter.log").read_text()
    assert "level=error" not in log, log
    denials = [entry for entry in node.run("ACL LOG") if b"exporter" in entry]
    assert not denials, f"the exporter needs more permissions: {denials[0]}"
