"""Tests that modules have plain names, and that each runbook has the usual files."""

import re

from steps.core.runbook import runbook_modules
from tests.help import PACKAGES, PROJECT

FILES = [path for package in PACKAGES for path in (PROJECT / package).rglob("*.py")]


def test_no_module_or_package_has_a_leading_underscore():
    assert [path for path in FILES if re.search("/_[a-z]", str(path.relative_to(PROJECT)))] == []


def test_no_module_imports_a_private_name_from_another():
    statement = re.compile(rf"^ *from (?:{'|'.join(PACKAGES)})\S* import (\([^)]*|.*)", re.MULTILINE)
    imported = [(path, names) for path in FILES for names in statement.findall(path.read_text())]
    assert imported and [each for each in imported if re.search(r"\b_[A-Za-z]", each[1])] == []


def test_every_runbook_with_its_own_steps_has_one_in_step_py():
    for runbook in runbook_modules():
        modules = {path.partition(":")[0] for path, _ in getattr(runbook, "STEPS", {}).values()}
        assert not modules or f"{runbook.__package__}.step" in modules
