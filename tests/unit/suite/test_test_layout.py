"""Rules for the test suite itself."""

import ast
from collections.abc import Iterator
from pathlib import Path

from tests.help import PACKAGES, PROJECT

TESTS = PROJECT / "tests"


def statements(node: ast.AST) -> Iterator[ast.AST]:
    """Like `ast.walk`, but without the expressions, which are most of the nodes and cannot contain an import."""
    yield node
    for child in ast.iter_child_nodes(node):
        if not isinstance(child, ast.expr):
            yield from statements(child)


def imported_modules(path: Path) -> Iterator[str]:
    """Yield each part of the names of the modules that a file imports."""
    for node in statements(ast.parse(path.read_text())):
        if isinstance(node, ast.Import):
            for alias in node.names:
                yield from alias.name.split(".")
        elif isinstance(node, ast.ImportFrom):
            yield from (node.module or "").split(".")
            if node.level or (node.module or "").split(".")[0] == TESTS.name:
                yield from (alias.name for alias in node.names)


def test_no_file_imports_a_test_file_or_a_conftest():
    files = sorted(TESTS.rglob("*.py"))
    forbidden = {path.stem for path in files if path.stem.startswith("test_")} | {"conftest"}
    found = [
        f"{path.relative_to(TESTS)} imports {module}"
        for path in files
        for module in imported_modules(path)
        if module in forbidden
    ]
    assert not found, "Move shared code to a module in tests/help."


def test_application_shares_no_code_with_the_product():
    imported = {module for path in (TESTS / "help/application").glob("*.py") for module in imported_modules(path)}
    assert "mysql" in imported and not imported & {"steps", "tiphys"}


def test_histories_share_no_code_with_the_product():
    """Most of tests/help imports the product, so only conftest.py, which finds the platform, may use it."""
    files = set((TESTS / "scenarios/histories").glob("*.py")) - {TESTS / "scenarios/histories/conftest.py"}
    nodes = [node for path in files for node in statements(ast.parse(path.read_text()))]
    imported = {alias.name for node in nodes if isinstance(node, ast.Import) for alias in node.names}
    imported |= {"." * node.level + (node.module or "") for node in nodes if isinstance(node, ast.ImportFrom)}
    of_project = {name for name in imported if name.partition(".")[0] in (*PACKAGES, "tests", "bench", "")}
    assert of_project
    assert {name for name in of_project if not name.startswith("tests.scenarios.histories")} == set()
