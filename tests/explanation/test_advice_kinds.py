"""Each kind of command in the source of the advice is carried out by a sequence on a real API server."""

import ast
import inspect
import re
from collections.abc import Iterator

import pytest
from changes.advice import EVERYWHERE
from changes.advised_site import PROGRAMS, kind_of

from kruntimes_core.explanation import advice

SOURCE = inspect.getsource(advice)


def words_of(nodes: list[ast.expr]) -> list[str]:
    """Return the words of a command, with `NAME` for each part that is known only when the code runs."""

    def text(node: ast.expr) -> str:
        if isinstance(node, ast.JoinedStr):
            return "".join(map(text, node.values))
        value = getattr(advice, node.id, None) if isinstance(node, ast.Name) else getattr(node, "value", None)
        return value if isinstance(value, str) else "NAME"

    return [word for node in nodes for word in text(node).split()]


def commands(node: ast.AST) -> Iterator[list[str]]:
    """Yield the words of each command that the code builds, whether from words or as one string."""
    match node:
        case ast.FunctionDef(name="_describe"):
            return  # its callers say what is described
        case ast.Call(func=ast.Name(id="_describe"), args=[_, *words]):
            yield ["kubectl", "describe", *words_of(words)]
        case ast.Call(func=ast.Name(id="_command"), args=[_, ast.Constant() as program, *words]):
            # A list in the place of the first name holds the options `--pod`.
            pods = ["--pod" for word in words if ast.unparse(word) == "*pods"]
            yield [*words_of([program, *words]), *pods]
        case (
            ast.Tuple(elts=[ast.Constant(value=program), *_])
            | ast.List(elts=[ast.Constant(value=program), *_])
        ) if program in PROGRAMS:
            yield words_of(node.elts)
        case ast.Constant() | ast.JoinedStr() | ast.Name() if re.match(
            rf"({'|'.join(PROGRAMS)}) ", " ".join(words_of([node]))
        ):
            yield words_of([node])
            return
    for child in ast.iter_child_nodes(node):
        yield from commands(child)


def kinds(source: str) -> set[str]:
    return {*map(kind_of, commands(ast.parse(source)))}


def test_each_kind_of_command_is_carried_out() -> None:
    assert kinds(SOURCE) == EVERYWHERE, "add a sequence to tests/support/changes/advice.py"


@pytest.mark.parametrize(
    ("code", "kind"),
    [
        ('_command(answer, "kubectl", "delete", "pod", pod)', "kubectl delete pod"),
        ('_command(answer, "helm", "upgrade")', "helm upgrade"),
        ('_describe(answer, "node", name)', "kubectl describe node"),
        ('words = ("kruntimes", "scale", name, "--replicas", size)', "kruntimes scale --replicas"),
        ('_Action("look", f"kubectl get quota -n {namespace}")', "kubectl get quota"),
        ('_Action("look", "kruntimes queue")', "kruntimes queue"),
    ],
)
def test_a_new_kind_is_noticed(code: str, kind: str) -> None:
    assert kinds(code) == {kind}
