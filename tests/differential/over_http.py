"""Scenarios that send generated commands to `/redis`, and compare the results with Redis's RESP2 replies."""

import base64
import http.client
import json
from contextlib import closing
from dataclasses import replace
from typing import Any

from tests.lab import DEADLINE_MS, REPLY_TIMEOUT_S, Reply, words

from .clients import Client
from .command import Command, command
from .episode import Episode


def value(result: object) -> Reply:
    if isinstance(result, list):
        return Reply("*", b"", tuple(map(value, result)))
    if isinstance(result, str):
        # Base64 has no spaces.
        return Reply("-", result.encode()) if " " in result else Reply("$", base64.b64decode(result, validate=True))
    return Reply("$-1") if result is None else Reply(":", str(result).encode())


def reply(outcome: dict[str, Any]) -> Reply:
    if "error" in outcome:
        return Reply("-", outcome["error"].encode())
    return Reply("+", b"OK") if outcome["result"] == "OK" else value(outcome["result"])


def is_text(each: Command) -> bool:
    return all(argument.decode(errors="ignore").encode() == argument for argument in each.argv)


def post(episode: Episode, client: Client, route: str, commands: list[Command]) -> Any:  # noqa: ANN401 - JSON
    lines = [[argument.decode() for argument in each.argv] for each in commands]
    headers = {"Content-Type": "application/json", "Upstash-Encoding": "base64", "Deadline": f"{DEADLINE_MS}ms"}
    with closing(http.client.HTTPConnection(*episode.clients.servers.http[client.context.node], timeout=REPLY_TIMEOUT_S)) as connection:
        connection.request("POST", f"/redis/db/{episode.database}{route}", json.dumps(lines if route else lines[0]), headers)
        return json.load(connection.getresponse())


def client_for(episode: Episode, mode: str) -> Client:
    client = episode.clients.control(episode.random.choice(episode.nodes), episode.database)
    return replace(client, context=replace(client.context, mode=mode, standalone=True, http=True))


def draw(episode: Episode, mode: str, count: int) -> tuple[Client, list[Command]]:
    return client_for(episode, mode), list(filter(is_text, episode.generator.commands(count))) or [command("DBSIZE")]


def plain(episode: Episode) -> None:
    client, commands = draw(episode, "plain", 8)
    for each in commands:
        episode.replay(client, [each], [reply(post(episode, client, "", [each]))])
        episode.resynchronize()


def pipeline(episode: Episode) -> None:
    client, commands = draw(episode, "pipeline", 40)
    episode.replay(client, commands, [*map(reply, post(episode, client, "/pipeline", commands))])


def transaction(episode: Episode) -> None:
    run_transaction(episode, *draw(episode, "multi", 10))


def run_transaction(episode: Episode, client: Client, commands: list[Command]) -> None:
    outcomes = post(episode, client, "/multi-exec", commands)
    if isinstance(outcomes, list):
        episode.replay(client, commands, [*map(reply, outcomes)])
    elif not episode.is_rejected(reply(outcomes)):
        # The scenario `multi` compares which commands are rejected.
        queued = client.quartet.pipeline([words("MULTI"), *(each.argv for each in commands), words("DISCARD")])
        cause = next((each.data for each in queued if each.is_error), b"nothing")
        expected = Reply("-", b"EXECABORT Transaction discarded because of: " + cause)
        episode.checker.check(command("EXEC"), client.context, expected, reply(outcomes))
    episode.check_keys(*commands)
