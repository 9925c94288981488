"""Tests that the tables in docs/check-cluster.md list exactly the health checks of the source."""

import ast
import re
from collections.abc import Iterator
from importlib import import_module
from pathlib import Path
from types import ModuleType

import pytest

from steps.cluster.health.finding import Finding, unknown
from tests.help import PROJECT

INCIDENT_REPORT = {PROJECT / "steps/runbooks/incident_report", PROJECT / "steps/orchestration/incident_analysis"}
"""Its own findings describe gaps in that report, and `check-cluster` never shows them."""

FORMATTED_NAMES = {"f'{found.kind}s'": {"labels", "annotations"}}


def resolve(node: ast.expr, module: ModuleType) -> object:
    """Return the object that a global name or its attribute refers to, or None."""
    if isinstance(node, ast.Attribute):
        return getattr(resolve(node.value, module), node.attr, None)
    if isinstance(node, ast.Name):
        return vars(module).get(node.id)
    return None


def check_argument(call: ast.Call) -> ast.expr:
    keywords = {keyword.arg: keyword.value for keyword in call.keywords}
    return keywords.get("check") or call.args[0]


def values_of_check(use: ast.Name, tree: ast.Module) -> Iterator[ast.expr]:
    """Yield the values of the local variable, or first parameter, `check` in the function that contains `use`."""
    function = next(node for node in ast.walk(tree) if isinstance(node, ast.FunctionDef) and use in ast.walk(node))
    for node in ast.walk(function):
        match node:
            case ast.arguments(args=[ast.arg(arg="check"), *_]):
                calls = [call for call in ast.walk(tree) if isinstance(call, ast.Call)]
                yield from (check_argument(call) for call in calls if ast.unparse(call.func) == function.name)
            case ast.Assign(targets=[ast.Name(id="check")]):
                yield node.value
            case ast.Assign(targets=[ast.Tuple(elts=[ast.Name(id="check"), *_])], value=ast.Tuple(elts=[first, *_])):
                yield first


def possible_names(node: ast.expr, tree: ast.Module, module: ModuleType) -> set[str]:
    """Return the strings that an expression can have. Fail if they are unknown, so that no check is overlooked."""
    match node:
        case ast.Constant(value=str(name)):
            return {name}
        case ast.IfExp():
            return possible_names(node.body, tree, module) | possible_names(node.orelse, tree, module)
        case ast.Name(id="check") if values := list(values_of_check(node, tree)):
            return {name for value in values for name in possible_names(value, tree, module)}
        case ast.JoinedStr() if ast.unparse(node) in FORMATTED_NAMES:
            return FORMATTED_NAMES[ast.unparse(node)]
    constant = resolve(node, module)
    assert isinstance(constant, str), f"{module.__name__}:{node.lineno}: use a constant for the name of the check"
    return {constant}


def checks_in(path: Path) -> Iterator[str]:
    text = path.read_text()
    name = ".".join(path.relative_to(PROJECT).with_suffix("").parts)
    if name == Finding.__module__ or not re.search(r"\b(Finding|unknown)\(", text):
        return
    module = import_module(name)
    tree = ast.parse(text)
    for node in ast.walk(tree):
        if isinstance(node, ast.Call) and resolve(node.func, module) in (Finding, unknown):
            yield from possible_names(check_argument(node), tree, module)


@pytest.fixture(scope="module")
def implemented() -> set[str]:
    paths = [path for path in (PROJECT / "steps").rglob("*.py") if INCIDENT_REPORT.isdisjoint(path.parents)]
    return {name for path in paths for name in checks_in(path)}


@pytest.fixture(scope="module")
def documented() -> set[str]:
    page = (PROJECT / "docs/check-cluster.md").read_text()
    first_cells = re.findall(r"^\| (.+?) \|", page, re.MULTILINE)
    without_links_and_remarks = re.sub(r" ?\(.*?\)|[\[\]]", "", ", ".join(first_cells))
    return set(without_links_and_remarks.split(", ")) - {"check", "---"}


def test_every_check_is_documented(implemented: set[str], documented: set[str]) -> None:
    assert sorted(implemented - documented) == []


def test_every_documented_check_exists(implemented: set[str], documented: set[str]) -> None:
    assert sorted(documented - implemented) == []
