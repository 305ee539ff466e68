"""For each option of `quartet start`: a change of it, and how a user would see its effect."""

import base64
from collections.abc import Callable
from dataclasses import dataclass, field

from tests.lab import HOST, PORT_OPTIONS, PREVIOUS_PROTOCOL, Connection, free_port, is_listening, wait_for

from .trial import FIRST, PASSWORD, Options, Trial


@dataclass(frozen=True)
class Case:
    change: Options
    # It must be false before the change.
    has_effect: Callable[[Trial], object]
    # The options of the first start.
    before: Options = field(default_factory=dict)
    # What happens before the first start, and after it.
    prepare: Callable[[Trial], object] = lambda _: None
    use: Callable[[Trial], object] = lambda _: None


def basic(user: str, password: str) -> dict[str, str]:
    return {"Authorization": "Basic " + base64.b64encode(f"{user}:{password}".encode()).decode()}


def write_config(trial: Trial) -> None:
    (trial.directory / "conf").write_text("max-clients = 77\n")


def remove_password(trial: Trial) -> None:
    trial.node.environment.clear()


def distrust_clock(trial: Trial) -> None:
    trial.node.environment["QUARTET_TRUST_CLOCK"] = "false"


def trusts_clock(trial: Trial) -> object:
    """A physical machine is trusted without the option, too."""
    return trial.is_changed and "clock_may_stop" not in trial.status()["process"]


def pretend_kubernetes(trial: Trial) -> None:
    trial.node.environment["KUBERNETES_SERVICE_HOST"] = "unused"


def store_password(trial: Trial) -> None:
    trial.node.run(["ACL", "SETUSER", "default", f">{PASSWORD}"])


def start_other_cluster(trial: Trial) -> None:
    other = trial.cluster.define("--bootstrap-expect=1", "--shards=1", ports=[free_port(), free_port(), trial.port])
    trial.cluster.resume(other)


def is_advertised(name: str, value: str) -> Callable[[Trial], object]:
    return lambda trial: trial.soon(lambda: (trial.member()[name] or "").startswith(value))


def rotates_audit_log(trial: Trial) -> object:
    for number in range(40):
        trial.ask("CONFIG", "SET", "timeout", 1000 + number)
    return trial.soon((trial.directory / "audit.previous").exists)


def delays_its_stop(trial: Trial) -> object:
    trial.node.process.terminate()
    last_line = wait_for(
        "the stop", lambda: [line for line in trial.node.log.read_text().splitlines()[-3:] if " stopping" in line]
    )[-1]
    return "still serving" in last_line and trial.ask("GET", "key") == b"value"


def names_master(trial: Trial) -> object:
    return trial.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "mymaster") == [b"front.example", b"1"]


def has_other_sentinel(trial: Trial) -> object:
    """Only another node's sentinel port lists this one's."""
    if not trial.witness_port:
        trial.witness_port = free_port()
        trial.cluster.resume(trial.cluster.define(f"--join={trial.node.peer_at}", f"--sentinel-port={trial.witness_port}"))
    with Connection((HOST, trial.witness_port)) as witness:
        return trial.soon(lambda: b"front.example" in witness.call("SENTINEL", "SENTINELS", "mymaster").leaves())


def reads_at_eventual(trial: Trial) -> object:
    return trial.http_get("/kvs/key", basic("default", PASSWORD)).getheader("Consistency") == "eventual"


def tls_case(change: Options, has_effect: Callable[[Trial], object], before: Options) -> Case:
    return Case(change, has_effect, before, prepare=Trial.make_certificates)


def serves_tls_of_b(trial: Trial) -> object:
    return trial.accepts("AUTH", PASSWORD, tls=trial.client_tls("b"))


def requires_tls(trial: Trial) -> object:
    return not trial.accepts("AUTH", PASSWORD)


def admits_peer_of_a(trial: Trial, *options: str) -> object:
    return trial.admits_peer(SECRET_OPTION, "--peer-cert={dir}/a/node.crt", "--peer-key={dir}/a/node.key", *options)


def presents_certificate_of_b(trial: Trial) -> object:
    return admits_peer_of_a(trial, "--peer-ca={dir}/b/ca.crt")


SECRET = {"cluster-secret-file": "{dir}/first"}
SECRET_OPTION = "--cluster-secret-file={dir}/first"
TLS_A = {"tls-cert": "{dir}/a/node.crt", "tls-key": "{dir}/a/node.key", "tls": "optional"}
TLS_B = {"tls-cert": "{dir}/b/node.crt", "tls-key": "{dir}/b/node.key"}
PEER_A = SECRET | {"peer-cert": "{dir}/a/node.crt", "peer-key": "{dir}/a/node.key"}
PEER_B = {"peer-cert": "{dir}/b/node.crt", "peer-key": "{dir}/b/node.key"}
CLIENT_CA = TLS_A | {"tls-client-ca": "{dir}/a/ca.crt"}
STANDALONE = {"standalone-port": "{port}"}

CASES: dict[str, Case] = {
    "config": Case({"config": "{dir}/conf"}, lambda t: t.ask("CONFIG", "GET", "maxclients")[1] == b"77", prepare=write_config),
    "data": Case({"data": "{dir}/other"}, lambda t: t.ask("EXISTS", "key") == 0),
    "listen": Case({"listen": "127.0.0.2"}, lambda t: t.ask("CONFIG", "GET", "bind")[1] == b"127.0.0.2"),
    "advertise": Case({"advertise": "localhost"}, is_advertised("peer", "localhost:")),
    "advertise-resp": Case({"advertise-resp": "front.example:1"}, is_advertised("resp", "front.example:1")),
    "advertise-http": Case({"advertise-http": "front.example:1"}, is_advertised("http", "front.example:1")),
    "advertise-peer": Case({"advertise-peer": "localhost:{port}"}, is_advertised("peer", "localhost:")),
    "advertise-standalone": Case({"advertise-standalone": "front.example:1"}, names_master, STANDALONE),
    "advertise-sentinel": Case({"advertise-sentinel": "front.example:1"}, has_other_sentinel, {"sentinel-port": "{port}"}),
    "sentinel-name": Case(
        {"sentinel-name": "shop"}, lambda t: isinstance(t.ask("SENTINEL", "GET-MASTER-ADDR-BY-NAME", "shop"), list), STANDALONE
    ),
    **{option: Case({option: "{port}"}, lambda t: is_listening(t.port)) for option in PORT_OPTIONS},
    "level-port": Case({"level-port": "eventual={port}"}, lambda t: t.ask("GET", "key", port=t.port)),
    "standalone-port": Case(STANDALONE, lambda t: t.ask("GET", "key", port=t.port)),
    "sentinel-port": Case({"sentinel-port": "{port}"}, lambda t: t.ask("PING", port=t.port)),
    "http-level": Case({"http-level": "eventual"}, reads_at_eventual),
    "join": Case({"join": "127.0.0.1:{port}"}, lambda t: len(t.status()["nodes"]) > 1, use=start_other_cluster),
    "bootstrap-expect": Case({"bootstrap-expect": 3, "join": "{peer}"}, lambda t: len(t.status()["nodes"]) > 1),
    "replicas": Case({"replicas": 5}, lambda t: t.status()["replication_factor"] == 5),
    "shards": Case({"shards": 4}, lambda t: len(t.status()["shards"]) == 4),
    "restore-from": Case({"restore-from": "{dir}/backups"}, lambda t: t.ask("GET", "key") != b"value"),
    "cores": Case({"cores": 2}, lambda t: t.status()["cores"] == 2, {"cores": 1}),
    "zone": Case({"zone": "b"}, is_advertised("zone", "b"), {"zone": "a"}),
    "region": Case({"region": "us"}, is_advertised("region", "us"), {"region": "eu"}),
    "memory-limit": Case({"memory-limit": "77m"}, lambda t: t.status()["memory_limit_bytes"] == 77 << 20),
    "max-clients": Case({"max-clients": 77}, lambda t: t.status()["process"]["connections"]["limit"] == 77),
    "script-budget": Case({"script-budget": 100_000}, lambda t: t.ask("EVAL", "for i = 1, 500000 do end return 1", 0) != 1),
    "requirepass-file": Case({"requirepass-file": "{dir}/first"}, lambda t: t.accepts("AUTH", FIRST), use=store_password),
    "cluster-secret-file": Case(SECRET, lambda t: t.admits_peer(SECRET_OPTION)),
    "old-cluster-secret-file": Case(
        {"old-cluster-secret-file": "{dir}/first"},
        lambda t: t.admits_peer(SECRET_OPTION),
        {"cluster-secret-file": "{dir}/second"},
    ),
    "admin-password-file": Case(
        {"admin-password-file": "{dir}/first"},
        lambda t: t.accepts("AUTH", "admin", FIRST) and not t.accepts("AUTH", "admin", "stored"),
        use=lambda t: t.node.run(["ACL", "SETUSER", "admin", "on", ">stored"]),
    ),
    "metrics-password-file": Case(
        {"metrics-password-file": "{dir}/first"}, lambda t: t.http_status("/metrics", basic("metrics", FIRST)) == 200
    ),
    "allow-open": Case(
        {"allow-open": True},
        lambda t: t.http_status("/kvs/key", {"X-Forwarded-For": "192.0.2.1"}) == 200,
        prepare=remove_password,
    ),
    "allowed-host": Case(
        {"allowed-host": "shop.example"},
        lambda t: t.http_status("/kvs/key", {"Host": "shop.example"}) == 200,
        prepare=remove_password,
    ),
    "tls-cert": tls_case(TLS_B, serves_tls_of_b, TLS_A),
    "tls-key": tls_case(TLS_B, serves_tls_of_b, TLS_A),
    "tls": tls_case({"tls": "required"}, requires_tls, TLS_A),
    "tls-client-ca": tls_case(
        {"tls-client-ca": "{dir}/b/ca.crt"}, lambda t: t.accepts("GET", "key", tls=t.client_tls("a", "b")), CLIENT_CA
    ),
    "tls-client-auth": tls_case(
        {"tls": "required", "tls-client-auth": "certificate"},
        lambda t: not t.accepts("AUTH", PASSWORD, tls=t.client_tls("a")),
        CLIENT_CA,
    ),
    "peer-cert": tls_case(PEER_B, presents_certificate_of_b, PEER_A),
    "peer-key": tls_case(PEER_B, presents_certificate_of_b, PEER_A),
    "peer-ca": tls_case({"peer-ca": "{dir}/a/ca.crt"}, admits_peer_of_a, PEER_A | {"peer-ca": "{dir}/b/ca.crt"}),
    "audit-log": Case({"audit-log": "{dir}/audit"}, lambda t: (t.directory / "audit").exists()),
    "audit-log-size": Case({"audit-log-size": "2k"}, rotates_audit_log, {"audit-log": "{dir}/audit"}),
    "stop-delay": Case({"stop-delay": "10m"}, delays_its_stop),
    "wait-if-left": Case(
        {"wait-if-left": True}, lambda t: not t.status()["process"]["setup"]["lacks_wait_if_left"], prepare=pretend_kubernetes
    ),
    "hold-upgrade": Case(
        {"hold-upgrade": True},
        lambda t: t.status()["protocol"] == PREVIOUS_PROTOCOL,
        use=lambda t: t.cluster.wait_for_protocol(PREVIOUS_PROTOCOL + 1, t.node),
    ),
    "trust-clock": Case({"trust-clock": True}, trusts_clock, prepare=distrust_clock),
    "allow-faults": Case({"allow-faults": True}, lambda t: t.status()["faults"]["allowed"]),
}
