"""Records the public names and signatures of a release. Private modules and packages are left out.

In the root of the release's checkout, run `python -m tests.help.record_api > tests/data/api/VERSION.txt`.

Each output line starts with a module or class, followed by the names that it defines. The parameters of a callable are
in parentheses. `=` marks a parameter with a default, and `/` and `*` have their usual meaning in Python.
"""

import ast
import dataclasses
import importlib
import inspect
import sys
from pathlib import Path

PACKAGES = ("eventsources", "sensors", "steps", "tiphys", "workflows")


def function_of(value):
    """Return the plain Python function behind a class, step command or method, or None if there is none."""
    if inspect.isclass(value):
        value = vars(value).get("__new__" if issubclass(value, tuple) else "__init__")
    elif type(value).__name__ == "StepCommand":
        value = value.function
    value = getattr(value, "__func__", value)
    return value if inspect.isfunction(value) else None


def entry(name, value):
    if not (function := function_of(value)):
        return name
    kept = [
        parameter.replace(annotation=parameter.empty, default=parameter.empty if required else None)
        for parameter in inspect.signature(function).parameters.values()
        for required in [parameter.default is parameter.empty]
        if parameter.kind not in (parameter.VAR_POSITIONAL, parameter.VAR_KEYWORD)
    ]
    return name + str(inspect.Signature(kept)).replace("=None", "=").replace(" ", "")


def defined_names(body):
    for node in body:
        if isinstance(node, (ast.FunctionDef, ast.AsyncFunctionDef, ast.ClassDef)):
            yield node.name
        elif isinstance(node, (ast.Assign, ast.AnnAssign)):
            for target in getattr(node, "targets", None) or [node.target]:
                yield from (name.id for name in ast.walk(target) if isinstance(name, ast.Name) and is_stored(name))


def is_stored(node):
    return isinstance(node.ctx, ast.Store)


def instance_attributes(cls):
    for node in ast.walk(cls):
        if isinstance(node, ast.Attribute) and is_stored(node) and getattr(node.value, "id", "") == "self":
            yield node.attr


def line(place, names, values):
    return " ".join([place, *(entry(name, values.get(name)) for name in dict.fromkeys(names) if name[0] != "_")])


def is_private(module):
    # Adapters are reached only through `moved.txt`. A `__main__` module is public, because `python -m` runs it.
    parts = module.removesuffix(".__main__").split(".")
    return any(part.startswith("_") or part == "compat" for part in parts)


def public_modules(root):
    """Yield the name and path of each public module and package in a checkout."""
    for path in sorted(path for package in PACKAGES for path in (root / package).rglob("*.py")):
        name = ".".join(path.relative_to(root).with_suffix("").parts).removesuffix(".__init__")
        if not is_private(name):
            yield name, path


def exported_classes(module):
    """Yield the definitions of the classes that a module takes from a private one, and lists in `__all__`."""
    for value in map(vars(module).get, getattr(module, "__all__", ())):
        if inspect.isclass(value) and is_private(value.__module__):
            yield from ast.parse(inspect.getsource(value)).body


def lines():
    for name, path in public_modules(Path()):
        module, tree = importlib.import_module(name), ast.parse(path.read_text())
        body = [*tree.body, *exported_classes(module)]
        yield line(name, defined_names(body), vars(module))
        for node in body:
            if isinstance(node, ast.ClassDef) and node.name[0] != "_":
                cls = getattr(module, node.name)
                fields = {field.name for field in dataclasses.fields(cls)} if dataclasses.is_dataclass(cls) else ()
                methods = {key: value for key, value in vars(cls).items() if key not in fields}
                yield line(f"{name}:{node.name}", [*defined_names(node.body), *instance_attributes(node)], methods)


if __name__ == "__main__":
    sys.path.insert(0, ".")
    print("# Written by tests/help/record_api.py. Do not edit.", *lines(), sep="\n")
