"""Tests of the rules for steps/ that import-linter cannot express."""

import ast
import re

import pytest

from steps.core.runbook import runbook_modules
from tests.help import PROJECT

STEPS = PROJECT / "steps"
OPERATOR = re.compile(
    r"mysql\.oracle\.com|\binnodbclusters\b|\bmysqlbackups\b|privsecrets|initconf|datadir-|kopf|mysqladmin|localroot"
    r"|component=|mysql_innodb_cluster|^-(router|instances)\b"
)


def operator_strings(source):
    nodes = list(ast.walk(ast.parse(source)))
    docstrings = {node.value for node in nodes if isinstance(node, ast.Expr)}
    literals = [node for node in nodes if isinstance(node, ast.Constant) and node not in docstrings]
    return [node.value for node in literals if isinstance(node.value, str) and OPERATOR.search(node.value)]


@pytest.mark.parametrize("source", ['kube.all("innodbclusters")', 'name = f"{cluster}-router"'])
def test_operator_strings_are_recognized(source):
    assert operator_strings(source)


def test_only_the_cluster_package_has_strings_of_the_operator():
    files = [file for file in STEPS.rglob("*.py") if file.relative_to(STEPS).parts[0] != "cluster"]
    found = {str(file): strings for file in files if (strings := operator_strings(file.read_text()))}
    assert len(files) > 100 and found == {}


def test_each_runbook_package_is_named_as_its_template():
    packages = sorted(file.parent.name for file in STEPS.glob("runbooks/*/__init__.py"))
    # A template whose name ends with "-once" is the body of the CronWorkflow without that suffix.
    assert [module.RUNBOOK.name.removesuffix("-once").replace("-", "_") for module in runbook_modules()] == packages
