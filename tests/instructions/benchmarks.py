"""Builds the benchmarks whose instructions and memory the checks of this directory count."""

import json
import subprocess


def built(name: str) -> str:
    """The path of a benchmark's program. It has the profile and the features of `cargo test --workspace`."""
    command = ["cargo", "build", "--workspace", "--locked", "--quiet", "--message-format=json-render-diagnostics", "--bench", name]
    messages = map(json.loads, subprocess.check_output(command, text=True).splitlines())
    artifacts = (message for message in messages if message["reason"] == "compiler-artifact")
    return next(str(artifact["executable"]) for artifact in artifacts if artifact["target"]["name"] == name)
