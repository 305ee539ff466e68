"""A `quartet dev --tls` cluster with a password, two users and their client certificates."""

from tests.lab import DevCluster, output, quartet_binary

ADMIN_PASSWORD = "open sesame"
PASSWORD = "swordfish"
# Only ends a hang.
LIMIT_S = 120


class TlsCluster(DevCluster):
    """`shop` logs in with a password and `robot` with a certificate. Each may use the keys with its name as prefix."""

    def __init__(self):
        super().__init__("--tls", QUARTET_REQUIREPASS=ADMIN_PASSWORD)
        self.tls = f"{self.directory}/data/tls"
        self.ca = f"{self.tls}/ca.crt"
        # The certificate of `robot`, and one with the same name from another CA.
        self.robot = f"{self.tls}/robot.crt", f"{self.tls}/robot.key"
        self.other_tls = f"{self.directory}/other-tls"
        self.other_robot = f"{self.other_tls}/robot.crt", f"{self.other_tls}/robot.key"

    def add_users(self):
        output(quartet_binary(), "certs", self.tls, "--user", "robot")
        output(quartet_binary(), "certs", self.other_tls, "--user", "robot", "--host", "127.0.0.1")
        for user, password in [("shop", f">{PASSWORD}"), ("robot", "resetpass")]:
            rules = ["on", password, f"~{user}:*", "+@all", "-@dangerous", "+info"]
            reply = self.redis_cli(0, "ACL", "SETUSER", user, *rules, REDISCLI_AUTH=ADMIN_PASSWORD)
            if reply != "OK":
                raise RuntimeError(f"cannot create the user {user}: {reply}")

    def redis_cli(self, node, *words, **environment):
        host, port = self.resp(node)
        return output("redis-cli", "--tls", "--cacert", self.ca, "-h", host, "-p", port, *words, **environment).strip()
