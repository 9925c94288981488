"""Makes every import in Tiphys's own modules lazy, so that a short run loads only what it uses.

`sys.set_lazy_imports` would also change the libraries, and its filter would undo the `lazy import` statements of the
standard library. Each module therefore gets the attribute `__lazy_modules__` of PEP 810 instead.
"""

import sys
from collections.abc import Sequence
from importlib.machinery import ModuleSpec, PathFinder, SourceFileLoader
from types import ModuleType

_OWN_PACKAGES = ("steps.", "tiphys.")


def import_lazily() -> None:
    """Apply this to the modules that are loaded from now on. Call it only in a main program."""
    sys.meta_path.insert(0, _Finder())


class _AllModules:
    def __contains__(self, name: str) -> bool:
        return True


class _Loader(SourceFileLoader):
    def exec_module(self, module: ModuleType) -> None:
        vars(module)["__lazy_modules__"] = _AllModules()
        super().exec_module(module)


class _Finder:
    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        spec = PathFinder.find_spec(name, path, target) if name.startswith(_OWN_PACKAGES) else None
        if spec and isinstance(spec.loader, SourceFileLoader):
            spec.loader = _Loader(name, spec.loader.path)
        return spec
