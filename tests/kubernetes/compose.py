"""Validates packaging/compose, and runs the command lines of its three nodes as processes."""

import json
import os
import re
import shutil
from contextlib import ExitStack
from pathlib import Path

from tests.lab import ROOT, expect, stdout_of

from .container import Container, Network, Process
from .load import Load, Target, check_login_is_required, http_status
from .support import NODE_PORTS, TOOLS, attempt, wait_until

# The user of packaging/Containerfile.
USER = 10001
DEFAULT_PORTS = {"peer": 7201, "standalone": 7379}


def with_test_ports(word: str) -> str:
    for name, port in DEFAULT_PORTS.items():
        word = word.replace(str(port), str(NODE_PORTS[name]))
    return word


def test_compose(directory: Path) -> None:
    packaging = directory / "packaging"
    shutil.copytree(ROOT / "packaging", packaging, ignore=shutil.ignore_patterns("secrets"))
    secrets = packaging / "compose/secrets"

    def set_up() -> dict[str, str]:
        stdout_of(attempt(packaging / "compose/setup.sh"))
        return {file.name: file.read_text() for file in secrets.iterdir()}

    first, second = set_up(), set_up()
    changed = [name for name in first if first[name] != second[name]]
    expect(changed == ["node.crt"], f"the second setup changed {changed}")
    expect(secrets.stat().st_mode & 0o077 == 0, "other users can read the secrets")

    command = [TOOLS / "docker-compose", "--file", packaging / "compose/compose.yaml", "config", "--format=json"]
    project = json.loads(stdout_of(attempt(*command, environment={"HOME": str(directory)})))
    for name, service in project["services"].items():
        expect(all(port["host_ip"] == "127.0.0.1" for port in service["ports"]), f"{name} has a public port")
        for volume in service["volumes"]:
            expect(volume["type"] != "bind" or Path(volume["source"]).is_file(), f"{volume['source']} is missing")

    network = Network(directory / "network")
    addresses = {name: network.new_address() for name in project["services"] if name.startswith("quartet-")}
    network.publish(addresses)
    with ExitStack() as stack:
        checks = []
        for name, address in addresses.items():
            service = project["services"][name]
            ports = {f"QUARTET_{kind.upper()}_PORT": str(port) for kind, port in NODE_PORTS.items()}
            at = {"QUARTET_AT": f"{name}:{NODE_PORTS['resp']}"}
            container = Container(network, address, USER, USER, service["environment"] | ports | at)
            for secret in service["secrets"]:
                container.mounts[secret["target"]] = (Path(project["secrets"][secret["source"]]["file"]), True)
            [volume] = service["volumes"]
            data = directory / volume["source"]
            data.mkdir()
            os.chown(data, USER, USER)
            container.mounts[volume["target"]] = (data, False)
            process = Process(container, list(map(with_test_ports, service["command"])), directory / f"{name}.log")
            stack.callback(process.kill)
            checks.append((container, service["healthcheck"]["test"][2:]))
        wait_until("the health checks", lambda: all(it.execute(*words).returncode == 0 for it, words in checks))

        standalone = [(address, NODE_PORTS["standalone"]) for address in addresses.values()]
        target = Target(lambda: standalone, second["password"].strip(), second["ca.crt"], "localhost")
        check_login_is_required(target)
        with Load(target) as load:
            load.check("bootstrap")

        with target.connect(standalone[0]) as connection:
            connection.require("AUTH", target.password)
            connection.require("ACL", "SETUSER", "default", "off")
        configuration = (packaging / "compose/prometheus.yml").read_text()
        [(user, file)] = re.findall(r"username: (.*)\n *password_file: /run/secrets/(.*)", configuration)
        mounted = {secret["source"] for secret in project["services"]["prometheus"]["secrets"]}
        expect(mounted == {file, "ca.crt"}, f"Prometheus has the secrets {mounted}")
        for address in addresses.values():
            status = http_status(target, (address, NODE_PORTS["http"]), "/metrics", user, second[file].strip())
            expect(status == 200, f"a scrape without the default user returned {status}")
