"""TLS, users and client certificates with redis-cli, redis-py, curl and `quartet import`."""

import os
import ssl

import redis
from redis.backoff import NoBackoff
from redis.cluster import RedisCluster
from redis.retry import Retry

from tests.lab import Connection, Error, attempt, default_redis, free_port, output, start_redis

from .expect import holds, refused, same
from .tls_cluster import ADMIN_PASSWORD, LIMIT_S, PASSWORD

SHOP = {"username": "shop", "password": PASSWORD}


def connect(kind, cluster, node, **options):
    """A redis-py client that checks the host name, and is as strict as Python 3.13 is by default."""
    host, port = cluster.resp(node)
    strict = {"ssl_ca_certs": cluster.ca, "ssl_check_hostname": True, "ssl_include_verify_flags": [ssl.VERIFY_X509_STRICT]}
    if kind is redis.Redis:
        strict["retry"] = Retry(NoBackoff(), 0)
    return kind(host=host, port=port, ssl=True, socket_timeout=LIMIT_S, socket_connect_timeout=LIMIT_S, **strict | options)


def certificate(pair):
    return {"ssl_certfile": pair[0], "ssl_keyfile": pair[1]}


def curl(cluster, node, path, *options):
    """The status and the body."""
    host, port = cluster.http(node)
    url = f"https://{host}:{port}{path}"
    text = output("curl", "-sS", "--noproxy", "*", "--cacert", cluster.ca, "-w", "\n%{http_code}", *options, url)
    body, _, status = text.rpartition("\n")
    return int(status), body


def test_redis_cli_with_a_password(cluster):
    login = ["--user", "shop"]
    same(cluster.redis_cli(0, *login, "SET", "shop:cli", "v", REDISCLI_AUTH=PASSWORD), "OK")
    same(cluster.redis_cli(2, *login, "GET", "shop:cli", REDISCLI_AUTH=PASSWORD), "v")
    same(cluster.redis_cli(1, *login, "GET", "robot:cli", REDISCLI_AUTH=PASSWORD).split()[0], "NOPERM")
    same(cluster.redis_cli(1, "GET", "shop:cli").split()[0], "NOAUTH")


def test_redis_cli_with_a_certificate(cluster):
    same(cluster.redis_cli(2, "--cert", cluster.robot[0], "--key", cluster.robot[1], "ACL", "WHOAMI"), "robot")


def test_a_plain_client_is_told_to_use_tls(cluster):
    with Connection(cluster.resp(0)) as wire:
        reply = wire.do("PING")
    holds(isinstance(reply, Error) and "TLS" in reply, reply)


def test_redis_py_with_a_password(cluster):
    for node, protocol in [(1, 2), (2, 3)]:
        with connect(redis.Redis, cluster, node, protocol=protocol, **SHOP) as client:
            # Larger than a TLS record and than the buffers of a socket.
            value = os.urandom(1 << 20)
            same(client.set("shop:py", value), True)
            holds(client.get("shop:py") == value, "a large value has changed")
            refused("No permissions", client.get, "robot:py")
            refused("no permissions", client.flushall)
    refused("invalid username-password pair", connect, redis.Redis, cluster, 0, username="shop", password="x", single_connection_client=True)


def test_redis_py_with_a_certificate(cluster):
    with connect(redis.Redis, cluster, 2, **certificate(cluster.robot)) as client:
        same(client.acl_whoami(), "robot")
        same(client.set("robot:py", "v"), True)
        refused("No permissions", client.get, "shop:py")


def test_a_certificate_of_another_ca_is_no_login(cluster):
    with connect(redis.Redis, cluster, 0, **certificate(cluster.other_robot)) as client:
        try:
            user = client.acl_whoami()
        except redis.ConnectionError:
            return  # with TLS 1.3 the client sees either the alert or the closed connection
    raise AssertionError(f"logged in as {user}")


def test_redis_py_verifies_the_node(cluster):
    with connect(redis.Redis, cluster, 0, ssl_ca_certs=f"{cluster.other_tls}/ca.crt", **SHOP) as client:
        refused("CERTIFICATE_VERIFY_FAILED", client.ping)


def test_redis_py_cluster(cluster):
    for user, login in [("shop", SHOP), ("robot", certificate(cluster.robot))]:
        with connect(RedisCluster, cluster, 1, **login) as client:
            keys = [f"{user}:cluster:{number}" for number in range(30)]
            same([client.set(key, key) for key in keys], [True] * len(keys))
            same([client.get(key).decode() for key in keys], keys)
            same(client.acl_whoami(target_nodes=client.get_default_node()), user)
            refused("No permissions", client.get, "other")
            for node in client.get_nodes():
                pool = node.redis_connection.connection_pool
                connection = pool.get_connection()
                holds(connection._sock.context.verify_flags & ssl.VERIFY_X509_STRICT, f"{node.name} is not verified strictly")
                pool.release(connection)


def test_curl_with_a_password(cluster):
    shop = ["--user", f"shop:{PASSWORD}"]
    same(curl(cluster, 0, "/kvs/shop:curl", *shop, "-X", "PUT", "--data-binary", "v")[0], 201)
    same(curl(cluster, 2, "/kvs/shop:curl", *shop, "--tls-max", "1.2"), (200, "v"))
    same(curl(cluster, 1, "/kvs/robot:curl", *shop)[0], 403)
    same(curl(cluster, 1, "/kvs/shop:curl", "--user", "shop:wrong")[0], 401)
    same(curl(cluster, 1, "/kvs/shop:curl")[0], 401)


def test_curl_with_a_certificate(cluster):
    robot = ["--cert", cluster.robot[0], "--key", cluster.robot[1]]
    same(curl(cluster, 1, "/kvs/robot:curl", *robot, "-X", "PUT", "--data-binary", "v")[0], 201)
    same(curl(cluster, 0, "/kvs/robot:curl", *robot, "--tls-max", "1.2"), (200, "v"))
    same(curl(cluster, 2, "/kvs/shop:curl", *robot)[0], 403)
    # A user without a password cannot log in with an empty one.
    same(curl(cluster, 2, "/kvs/robot:curl", "--user", "robot:")[0], 401)


def test_import_from_a_redis_with_tls(cluster):
    source_ca = f"{cluster.other_tls}/ca.crt"
    port, files = free_port(), ["--tls-cert-file", f"{cluster.other_tls}/node.crt", "--tls-key-file", f"{cluster.other_tls}/node.key"]
    with start_redis(default_redis(), "--save", "", "--tls-port", port, "--tls-auth-clients", "no", *files):
        with redis.Redis("127.0.0.1", port, ssl=True, ssl_ca_certs=source_ca) as source:
            source.set("shop:imported", "v")
            source.rpush("shop:imported-list", "a", "b")
        command = [os.environ["QUARTET_BIN"], "import", "--at", f"rediss://{cluster.nodes[0]['resp']}", "--cacert", cluster.ca]
        command += ["--from-redis", f"rediss://127.0.0.1:{port}", "--source-cacert"]
        untrusted = attempt(*command, cluster.ca, QUARTET_REQUIREPASS=ADMIN_PASSWORD)
        holds(untrusted.returncode != 0 and "certificate" in untrusted.stderr, f"the source is not verified: {untrusted}")
        output(*command, source_ca, QUARTET_REQUIREPASS=ADMIN_PASSWORD)
    with connect(redis.Redis, cluster, 2, **SHOP) as client:
        same(client.get("shop:imported"), b"v")
        same(client.lrange("shop:imported-list", 0, -1), [b"a", b"b"])
