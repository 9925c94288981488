"""Loads the source of a module that `make setup` compiles."""

from importlib.util import module_from_spec, spec_from_file_location

from tests.help import PROJECT


def uncompiled(module):
    spec = spec_from_file_location(module.__name__, PROJECT / f"{module.__name__.replace('.', '/')}.py")
    loaded = module_from_spec(spec)
    spec.loader.exec_module(loaded)
    return loaded
