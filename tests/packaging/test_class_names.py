"""No two public classes have the same name."""

import ast
from collections import defaultdict
from pathlib import Path

PRODUCT = Path(__file__).parents[2] / "kruntimes_core"


def test_public_class_names_are_unique() -> None:
    places = defaultdict(list)
    for path in PRODUCT.rglob("*.py"):
        for node in ast.walk(ast.parse(path.read_text())):
            if isinstance(node, ast.ClassDef) and not node.name.startswith("_"):
                places[node.name].append(str(path.relative_to(PRODUCT)))
    assert places
    assert {name: where for name, where in places.items() if len(where) > 1} == {}
