"""Import paths of earlier releases: they lead to where modules and names are now, with a DeprecationWarning.

`moved.txt` of a package is the whole table. A module that is no longer there is made as an empty one; whatever a module
lacks is looked up at its new place; `python -m` runs the module that is there. A class gets an alias for each renamed
member when its module is imported; access by the new name does not pass through this module.
"""

from __future__ import annotations

import importlib
import sys
import warnings
from collections.abc import Callable, Sequence
from functools import cached_property, wraps
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from types import CodeType, ModuleType
from typing import Any


class MovedModules(MetaPathFinder, Loader):
    """Finds the modules of a package that the table names.

    Args:
        package: name of the package.
        table: its file. Each line has an old place and the new one: a module, or a module, a colon and a name in it.
            Or it has ``module:Class.member`` or ``module:callable(keyword)``, and the new name of that.
    """

    def __init__(self, package: str, table: Path) -> None:
        self._prefix, self._file = f"{package}.", table

    @cached_property
    def table(self) -> dict[str, str]:
        """Return old place to new place."""
        lines = self._file.read_text(encoding="utf-8").splitlines()
        return dict(line.split() for line in lines if line and not line.startswith("#"))

    @cached_property
    def _modules(self) -> set[str]:
        return {old.partition(":")[0] for old, new in self.table.items() if "." in new}

    @cached_property
    def _renames(self) -> dict[str, dict[str, str]]:
        """Return the lines for members and keywords, by module."""
        renames: dict[str, dict[str, str]] = {}
        for old, new in self.table.items():
            if "." not in new:
                module, _, name = old.partition(":")
                renames.setdefault(module, {})[name] = new
        return renames

    @cached_property
    def _packages(self) -> set[str]:
        return {module.rpartition(".")[0] for module in self._modules}

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """Return how to import a module that the table names; None for any other."""
        if not name.startswith(self._prefix):
            return None
        is_old = name in self._modules or name in self._packages
        if not is_old and name not in self._renames:
            return None
        spec = PathFinder.find_spec(name, path, target)
        if spec is None:
            return ModuleSpec(name, self, is_package=name in self._packages) if is_old else None
        if (name in self._modules or name in self._renames) and spec.loader is not None:
            self._complete(spec.loader)
        return spec

    def _complete(self, loader: Loader) -> None:
        """Have a loader make modules that know of the names which they had."""
        execute: Callable[[ModuleType], None] = loader.exec_module

        def exec_module(module: ModuleType) -> None:
            if module.__name__ in self._modules:
                self.exec_module(module)
            execute(module)
            _apply_renames(module, self._renames.get(module.__name__, {}))

        loader.exec_module = exec_module  # type: ignore[method-assign]

    def exec_module(self, module: ModuleType) -> None:
        """Have a module look up the names that it lacks where they are now."""
        old = module.__name__

        def find(name: str) -> Any:
            module_name, _, new_name = self.table.get(f"{old}:{name}", self.table.get(old, "")).partition(":")
            if not module_name or name.startswith("__"):
                raise AttributeError(f"module {old!r} has no attribute {name!r}")
            found = getattr(importlib.import_module(module_name), new_name or name)
            _warn(f"{old}.{name} is {module_name}.{new_name or name} now")
            return found

        module.__getattr__ = find  # type: ignore[method-assign]

    def get_code(self, name: str) -> CodeType | None:
        """Return the program that a module was which is no longer there, for `python -m`."""
        spec = find_spec(self.table[name]) if name in self.table else None
        code: CodeType | None = getattr(spec.loader, "get_code", lambda _: None)(spec.name) if spec else None
        return code


class _Alias:
    """A descriptor that forwards the old name of a method, property or field to the new one."""

    def __init__(self, owner: type, old: str, new: str) -> None:
        self._owner, self._old, self._new = owner, old, new
        self._message = f"{owner.__name__}.{old} is {owner.__name__}.{new} now"

    def __get__(self, instance: object, cls: type) -> Any:
        if _defining_class(cls, self._old) is not self._owner and self._new in vars(self._owner):
            # Reached through super(): looking the new name up on the instance would call the override again.
            value = vars(self._owner)[self._new]
            if hasattr(value, "__get__"):
                value = value.__get__(instance, cls)
        else:
            value = getattr(cls if instance is None else instance, self._new)
        _warn(self._message)
        return value

    def __set__(self, instance: object, value: Any) -> None:
        _warn(self._message)
        object.__setattr__(instance, self._new, value)

    def __delete__(self, instance: object) -> None:
        object.__delattr__(instance, self._new)


def _defining_class(cls: type, *names: str) -> type:
    """Return the first class in the method resolution order that defines one of the names."""
    return next(base for base in cls.__mro__ if not vars(base).keys().isdisjoint(names))


def _apply_renames(module: ModuleType, lines: dict[str, str]) -> None:
    """Make the old members and keywords of a module's classes and functions work."""
    members: dict[str, dict[str, str]] = {}
    keywords: dict[str, dict[str, str]] = {}
    for place, new in lines.items():
        is_keyword = place.endswith(")")
        name, _, old = place.removesuffix(")").partition("(" if is_keyword else ".")
        if name not in vars(module):
            raise ImportError(f"moved.txt lists {module.__name__}:{place}, but {name} is not there: update that line")
        if not is_keyword:
            members.setdefault(name, {})[old] = new
        if is_keyword or new in getattr(module, name).__annotations__:
            keywords.setdefault(name, {})[old] = new
    for name, renames in members.items():
        _add_aliases(getattr(module, name), renames)
    for name, renames in keywords.items():
        target = getattr(module, name)
        if isinstance(target, type):
            constructor = "__new__" if issubclass(target, tuple) else "__init__"
            setattr(target, constructor, _with_old_keywords(getattr(target, constructor), name, renames))
        else:
            setattr(module, name, _with_old_keywords(target, name, renames))


def _add_aliases(cls: Any, renames: dict[str, str]) -> None:
    """Give old member names to a class, and to its present and future subclasses."""
    own_hook = vars(cls).get("__init_subclass__")

    def init_subclass(subclass: type, /, **options: Any) -> None:
        hook = own_hook.__get__(None, subclass) if own_hook else super(cls, subclass).__init_subclass__
        hook(**options)
        _link_overrides(subclass, renames)

    for old, new in renames.items():
        if old in vars(cls) or old in cls.__annotations__:
            raise ImportError(f"moved.txt reserves {cls.__name__}.{old} as the old name of {new}: choose another name")
        setattr(cls, old, _Alias(cls, old, new))
    cls.__init_subclass__ = classmethod(init_subclass)
    for subclass in cls.__subclasses__():
        _link_overrides(subclass, renames)


def _link_overrides(cls: type[object], renames: dict[str, str]) -> None:
    """Make what a subclass or its mixin overrides under either name take effect under both."""
    for old, new in renames.items():
        defined = vars(_defining_class(cls, old, new))
        if old in defined and not isinstance(defined[old], _Alias):
            if new in defined:
                # Python hides most DeprecationWarnings, and an override must not be ignored silently.
                _warn(f"{cls.__name__} defines both {old} and its new name {new}: only {new} is used", RuntimeWarning)
                continue
            _warn(f"{cls.__name__} overrides {old}, which is {new} now")
            setattr(cls, new, defined[old])
        if new in vars(cls):
            setattr(cls, old, _Alias(cls, old, new))
    for subclass in cls.__subclasses__():
        _link_overrides(subclass, renames)


def _with_old_keywords(function: Callable[..., Any], name: str, renames: dict[str, str]) -> Callable[..., Any]:
    """Wrap a function to accept old keywords. The old one wins, because `dataclasses.replace` passes both."""

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        for old in renames:
            if old in keywords:
                _warn(f"{name}({old}=) is {name}({renames[old]}=) now")
                keywords[renames[old]] = keywords.pop(old)
        return function(*arguments, **keywords)

    return call


def _warn(message: str, category: type[Warning] = DeprecationWarning) -> None:
    """Warn at the line that used the old name."""
    level, frame = 1, sys._getframe()
    while frame.f_back is not None:
        module = frame.f_globals.get("__name__", "")
        if module != __name__ and module.partition(".")[0] not in ("abc", "dataclasses", "importlib"):
            break
        # `warnings` does not count the frames of importlib's bootstrap.
        level += "importlib._bootstrap" not in frame.f_code.co_filename
        frame = frame.f_back
    warnings.warn(message, category, stacklevel=level)


def install(package: str, file: str) -> None:
    """Let a package's old import paths work; called once, by the package itself.

    Args:
        package: its name.
        file: its ``__file__``.
    """
    sys.meta_path.insert(0, MovedModules(package, Path(file).with_name("moved.txt")))
