"""What schemathesis sends: no orders about nodes that are there, and mostly requests that are sound while it follows links.

Of each optional header or parameter it draws any text, and nearly any text is a mistake; so a chain would hardly get behind its first request. What is
said on purpose is left alone: the key, the body, and the version that a link brought. Every other request names a level that exists.
"""

import zlib

import schemathesis

LEVELS = ["linearizable", "sequential", "causal", "eventual"]
FROM_LINKS = {"if-match", "if-none-match"}


@schemathesis.hook
def before_call(_context, case, _kwargs):
    if case.meta is None or "stateful" not in str(case.meta.phase.name).lower():
        return
    case.query = {}
    headers = {name: value for name, value in (case.headers or {}).items() if name.lower() in FROM_LINKS and str(value).startswith('"')}
    drawn = zlib.crc32(repr((case.path_parameters, case.method)).encode())
    if drawn % 2 == 0:
        headers["Consistency"] = LEVELS[drawn // 2 % len(LEVELS)]
    case.headers = headers


@schemathesis.hook
def map_body(context, body):
    """Orders about nodes that are there would be carried out, and take the cluster apart."""
    if context.operation.path == "/admin/members" and isinstance(body, dict) and isinstance(body.get("node"), int):
        return {**body, "node": body["node"] + 1_000}
    if context.operation.path == "/admin/settings" and isinstance(body, dict) and body.get("dry_run", False) is False:
        return {**body, "dry_run": True}
    return body
