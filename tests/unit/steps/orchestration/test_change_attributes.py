"""A runbook passes what its plan has read as `found`, and not in attributes."""

import ast
import inspect
import textwrap

from steps.core.registry import COMMANDS, find_step
from steps.orchestration.frame.change import Change


def assigned(function):
    nodes = ast.walk(ast.parse(textwrap.dedent(inspect.getsource(function))))
    stores = (node for node in nodes if isinstance(node, ast.Attribute) and isinstance(node.ctx, ast.Store))
    return {node.attr for node in stores if getattr(node.value, "id", "") == "self"}


def subclasses(cls):
    return [each for child in cls.__subclasses__() for each in (child, *subclasses(child))]


def test_built_in_runbooks_declare_their_attributes_and_set_none_in_plan():
    list(map(find_step, COMMANDS))
    runbooks = [each for each in subclasses(Change) if each.__module__.startswith("steps.runbooks.")]
    assert len(runbooks) > 20
    for runbook in runbooks:
        initializers = filter(
            inspect.isfunction, (base.__init__ for base in runbook.__mro__ if issubclass(base, Change))
        )
        declared = set(dir(runbook)).union(*(assigned(each) for each in initializers))
        for name, method in vars(runbook).items():
            if inspect.isfunction(method):
                allowed = set() if "plan" in name else declared
                assert assigned(method) <= allowed, f"{runbook.__name__}.{name}"
