"""The notation of command templates, and its expansion into arguments.

WORD, 12, ~   a literal                     [a b]    optional
'word         a literal in lower case       (a | b)  one alternative
name          a value from `arguments.py`   a...     one to four times
#a            a count, then that many       &a       one to three times, without the count
=a            as many as the last `#` or `&`
"""

import re
from collections.abc import Callable
from dataclasses import dataclass, field
from functools import cache
from random import Random

TOKEN = re.compile(r"\.\.\.|[\[\]()|]|[#&=](?=[a-z(])|(?:[^\s\[\]()|.]|\.(?!\.))+")
OPTION_PROBABILITY = 0.35


@dataclass(frozen=True)
class Node:
    """`kind` is `literal`, `value`, `sequence`, `choice`, `optional`, or one of `...`, `#`, `&` and `=`."""

    kind: str
    text: str = ""
    children: tuple["Node", ...] = ()


@cache
def parse(template: str) -> Node:
    tokens = TOKEN.findall(template)[::-1]
    node = parse_choice(tokens)
    if tokens:
        raise ValueError(f"unbalanced template: {template}")
    return node


def parse_choice(tokens: list[str]) -> Node:
    alternatives: list[list[Node]] = [[]]
    while tokens and tokens[-1] not in ("]", ")"):
        if tokens[-1] == "|":
            tokens.pop()
            alternatives.append([])
        else:
            alternatives[-1].append(parse_item(tokens))
    sequences = tuple(Node("sequence", children=tuple(items)) for items in alternatives)
    return sequences[0] if len(sequences) == 1 else Node("choice", children=sequences)


def parse_item(tokens: list[str]) -> Node:
    token = tokens.pop()
    if token in ("#", "&", "=") and tokens[-1] not in ("|", ")", "]"):
        return Node(token, children=(parse_item(tokens),))
    if token in ("[", "("):
        node = parse_choice(tokens)
        if tokens.pop() == "]":
            node = Node("optional", children=(node,))
    else:
        node = Node("value", token) if token[0].islower() else Node("literal", token.removeprefix("'"))
    if tokens and tokens[-1] == "...":
        return Node(tokens.pop(), children=(node,))
    return node


@dataclass
class Expansion:
    random: Random
    value: Callable[[str], bytes]
    arguments: list[bytes] = field(default_factory=list)
    count: int = 1

    def expand(self, node: Node) -> None:
        children = node.children
        match node.kind:
            case "literal":
                self.arguments.append(node.text.encode())
            case "value":
                self.arguments.append(self.value(node.text))
            case "choice":
                children = (self.random.choice(children),)
            case "optional":
                children *= self.random.random() < OPTION_PROBABILITY
            case "...":
                children *= self.random.choice((1, 1, 2, 2, 3, 4))
            case "#" | "&":
                self.count = self.random.randint(1, 3)
                children *= self.count
                if node.kind == "#":
                    self.arguments.append(b"%d" % self.count)
            case "=":
                children *= self.count
        for child in children:
            self.expand(child)
