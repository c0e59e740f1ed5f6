"""Finds global names that a plugin's file uses but never defines, also on paths that no case reaches."""

from __future__ import annotations
import __future__

import ast
import builtins
import dis
import re
from collections.abc import Iterator, Set
from types import CodeType

from kruntimes_core.framework.plugin_registry.parsing import compile_quietly
from kruntimes_core.testing.conformance.own_code import OwnCode
from kruntimes_core.testing.conformance.report import Check, ConformanceReport

_DEPENDS_ON_PYTHON = re.compile(r"\bTYPE_CHECKING\b|\bsys\.(version_info|platform)\b")


def check_names(own: OwnCode, report: ConformanceReport) -> None:
    """Warn of each global name that one of the plugin's files never defines, at its first use."""
    for module, file, tree in own.used_trees():
        for name, line in undefined_names(tree, vars(module).keys()).items():
            problem = f"the file never defines {name}, so this line raises NameError when it runs"
            report.warn(Check.LOAD, own.location(file, line), problem, "import it, or correct its spelling")


def undefined_names(tree: ast.Module, present: Set[str]) -> dict[str, int]:
    """Return the undefined global names of a module, each with its first line. The code does not run.

    present: the globals that the module has after its import.
    """
    if any(map(_may_define_any_name, ast.walk(tree))):
        return {}
    # The compiler knows the scope of each name. With this flag it emits no code for annotations.
    module = compile_quietly(tree, __future__.annotations.compiler_flag)
    by_code = {code: list(dis.get_instructions(code)) for code in _with_nested(module)}
    defined = {*present, *vars(builtins), *_names(by_code[module], "STORE_NAME")}
    defined.update(name for instructions in by_code.values() for name in _names(instructions, "STORE_GLOBAL"))
    exempt = {line for node in ast.walk(tree) for line in _guarded_lines(node)}
    found: dict[str, int] = {}
    for line, name in sorted(use for instructions in by_code.values() for use in _global_uses(instructions)):
        # Python itself provides names such as `__annotations__`, and each release has other ones.
        if name not in defined and line not in exempt and not name[:2] == name[-2:] == "__":
            found.setdefault(name, line)
    return found


def _may_define_any_name(node: ast.AST) -> bool:
    """Return whether the node is `import *` or a use of `globals`."""
    return (isinstance(node, ast.alias) and node.name == "*") or (
        isinstance(node, ast.Name) and node.id == "globals"
    )


def _with_nested(code: CodeType) -> Iterator[CodeType]:
    """Yield this code, and that of all functions and classes inside it."""
    yield code
    for constant in code.co_consts:
        # Since Python 3.14, annotations can have a function of their own.
        if isinstance(constant, CodeType) and constant.co_name != "__annotate__":
            yield from _with_nested(constant)


def _names(instructions: list[dis.Instruction], operation: str) -> set[str]:
    return {instruction.argval for instruction in instructions if instruction.opname == operation}


def _global_uses(instructions: list[dis.Instruction]) -> Iterator[tuple[int, str]]:
    """Yield the line and the name of each read of a global. The body of a class first reads its own names."""
    local_names = _names(instructions, "STORE_NAME")
    for instruction in instructions:
        reads = instruction.opname == "LOAD_GLOBAL" or (
            instruction.opname == "LOAD_NAME" and instruction.argval not in local_names
        )
        if reads and instruction.positions and instruction.positions.lineno:
            yield instruction.positions.lineno, instruction.argval


def _guarded_lines(node: ast.AST) -> range:
    """Return the lines of a statement that expects `NameError`, or is for type checkers or another Python."""
    if isinstance(node, ast.If) and _DEPENDS_ON_PYTHON.search(ast.unparse(node.test)):
        return range(node.lineno, (node.end_lineno or node.lineno) + 1)
    if isinstance(node, ast.Try) and any(
        handler.type and "NameError" in ast.unparse(handler.type) for handler in node.handlers
    ):
        return range(node.lineno, node.handlers[0].lineno)
    return range(0)
