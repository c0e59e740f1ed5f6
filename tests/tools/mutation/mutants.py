"""The small faults of a source file: a wrong operator or constant, or a lost condition or statement."""

import ast
import copy
import gc
import os
from dataclasses import dataclass
from functools import cache
from importlib import import_module
from itertools import takewhile
from pathlib import Path
from types import CodeType, FunctionType

_OPERATORS = {
    ast.Lt: ast.LtE,
    ast.LtE: ast.Lt,
    ast.Gt: ast.GtE,
    ast.GtE: ast.Gt,
    ast.Eq: ast.NotEq,
    ast.NotEq: ast.Eq,
    ast.In: ast.NotIn,
    ast.NotIn: ast.In,
    ast.Add: ast.Sub,
    ast.Sub: ast.Add,
    ast.Mult: ast.Add,
    ast.Div: ast.Mult,
    ast.FloorDiv: ast.Mult,
}
_FUNCTIONS = {"min": "max", "max": "min", "any": "all", "all": "any"}
# Types and the wording of messages decide nothing.
_SKIPPED_FIELDS = ("annotation", "returns", "decorator_list", "exc", "msg")


@dataclass(frozen=True)
class Mutant:
    """One node of a function, and what takes its place."""

    file: Path
    tree: ast.Module
    function: ast.FunctionDef | ast.AsyncFunctionDef
    node: ast.AST
    replacement: ast.AST
    number: int
    """Among the mutants of its line."""

    @property
    def name(self):
        return f"{os.path.relpath(self.file)}:{self.node.lineno}#{self.number}"

    @property
    def description(self):
        return f"`{ast.unparse(self.node)}` -> `{ast.unparse(self.replacement)}`"

    @property
    def lines(self):
        return range(self.node.lineno, self.node.end_lineno + 1)

    def prepare(self):
        """Import the module and find its functions, so that not every fork has to."""
        _functions(self.file)

    def apply(self):
        """Change the imported function for good, so call this in a fork."""
        vars(self.node).update(vars(ast.copy_location(self.replacement, self.node)))
        self.node.__class__ = type(self.replacement)
        module = compile(ast.fix_missing_locations(self.tree), str(self.file), "exec", dont_inherit=True)
        first = min(node.lineno for node in (self.function, *self.function.decorator_list))
        new = next(one for one in _codes(module) if _place(one) == (self.function.name, first))
        # A decorator has made its inner functions at the import, so they must be changed too.
        codes = {_place(code): code for code in (new, *_codes(new)) if code.co_name != "<lambda>"}
        for function in _functions(self.file):
            if code := codes.get(_place(function.__code__)):
                # A method keeps its cell for `super()` even if the mutant has lost the call.
                function.__code__ = code.replace(co_freevars=function.__code__.co_freevars)


def mutants_of(file):
    """Return all mutants of the functions and methods of a file."""
    tree, mutants, numbers = ast.parse(file.read_text()), [], {}
    for function in _definitions(tree):
        for node in (node for statement in function.body for node in _walk(statement)):
            for replacement in _replacements(node):
                numbers[node.lineno] = numbers.get(node.lineno, 0) + 1
                mutants.append(Mutant(file, tree, function, node, replacement, numbers[node.lineno]))
    return mutants


def _definitions(scope):
    for node in scope.body:
        if isinstance(node, ast.ClassDef):
            yield from _definitions(node)
        elif isinstance(node, ast.FunctionDef | ast.AsyncFunctionDef) and node.name != "__init__":
            yield node


def _walk(node):
    if isinstance(node, ast.AST) and not isinstance(node, ast.JoinedStr):
        yield node
        for field, value in ast.iter_fields(node):
            if field not in _SKIPPED_FIELDS:
                for child in value if isinstance(value, list) else [value]:
                    yield from _walk(child)


def _replacements(node):
    match node:
        case ast.Compare(ops=[operator]) if type(operator) in _OPERATORS:
            return [_with(node, ops=[_OPERATORS[type(operator)]()])]
        case ast.BinOp(op=operator) | ast.AugAssign(op=operator) if type(operator) in _OPERATORS:
            return [_with(node, op=_OPERATORS[type(operator)]())]
        case ast.BoolOp(values=values):
            rests = [[other for other in values if other is not lost] for lost in values]
            return [_with(node, values=rest) if len(rest) > 1 else rest[0] for rest in rests]
        case ast.UnaryOp(op=ast.Not()):
            return [node.operand]
        case ast.IfExp():
            return [node.body, node.orelse]
        case ast.Call(func=ast.Name(id=name)) if name in _FUNCTIONS:
            return [_with(node, func=ast.Name(_FUNCTIONS[name], ast.Load()))]
        case ast.Constant(value=int(value)):
            return [ast.Constant(not value if isinstance(value, bool) else value + 1)]
    return [ast.Pass()] if _has_an_effect(node) else []


def _has_an_effect(node):
    """Return whether a statement changes state or leaves early. Losing any other would merely raise."""
    match node:
        case (
            ast.Expr(value=ast.Call() | ast.Await()) | ast.Assign(targets=[ast.Attribute() | ast.Subscript()])
        ):
            return True
        case ast.Return(value=value):
            return value is None
    return isinstance(node, ast.Delete | ast.Continue | ast.Break | ast.Raise | ast.AugAssign)


def _with(node, **fields):
    changed = copy.copy(node)
    vars(changed).update(fields)
    return changed


@cache
def _functions(file):
    packages = [folder.name for folder in takewhile(lambda one: (one / "__init__.py").exists(), file.parents)]
    import_module(".".join([*reversed(packages), file.stem]).removesuffix(".__init__"))
    gc.unfreeze()
    functions = [one for one in gc.get_objects() if type(one) is FunctionType]
    gc.freeze()
    return [one for one in functions if one.__code__.co_filename == str(file)]


def _place(code):
    return code.co_name, code.co_firstlineno


def _codes(code):
    for constant in code.co_consts:
        if isinstance(constant, CodeType):
            yield constant
            yield from _codes(constant)
