"""Keeps the import paths, names and signatures of earlier releases working. Their use issues a DeprecationWarning.

Each package lists its changes in `moved.txt`, whose header describes the format. An import hook creates the modules
that no longer exist, and adds the aliases and adapters to a module when it is imported.
"""

from __future__ import annotations

import importlib
import inspect
import sys
import warnings
from collections.abc import Callable, Sequence
from functools import cache, cached_property, wraps
from importlib.abc import Loader, MetaPathFinder
from importlib.machinery import ModuleSpec, PathFinder
from importlib.util import find_spec
from pathlib import Path
from pkgutil import resolve_name
from types import CodeType, ModuleType
from typing import Any

_Function = Callable[..., Any]


class MovedModules(MetaPathFinder, Loader):
    """An import hook for the modules that a package's `moved.txt` lists."""

    def __init__(self, package: str, table: Path) -> None:
        self._prefix = f"{package}."
        self._file = table

    @cached_property
    def table(self) -> dict[str, str]:
        """A map from each old name in `moved.txt` to its replacement."""
        lines = self._file.read_text(encoding="utf-8").splitlines()
        return dict(line.split() for line in lines if line and not line.startswith("#"))

    @cached_property
    def _modules(self) -> set[str]:
        """The old import path of each module that was moved, or that contained a moved or renamed name."""
        return {old.partition(":")[0] for old in self.table if _is_import_path(old)}

    @cached_property
    def _changes(self) -> dict[str, dict[str, str]]:
        """The `moved.txt` entries for class members, keyword arguments and signatures, grouped by module."""
        changes: dict[str, dict[str, str]] = {}
        for old, new in self.table.items():
            if not _is_import_path(old):
                module, _, name = old.partition(":")
                changes.setdefault(module, {})[name] = new
        return changes

    @cached_property
    def _packages(self) -> set[str]:
        """The packages that contained those modules."""
        return {module.rpartition(".")[0] for module in self._modules}

    def new_module(self, old: str) -> str:
        """Return the current name of a module that moved by itself or with its package, or an empty string."""
        package, _, name = old.rpartition(".")
        if old in self.table:
            return self.table[old]
        if not (moved := self.table.get(f"{old}.*") or self.table.get(f"{package}.*")):
            return ""
        new = moved if f"{old}.*" in self.table else f"{moved}.{name}"
        return new if find_spec(new) else ""

    def find_spec(self, name: str, path: Sequence[str] | None, target: ModuleType | None = None) -> ModuleSpec | None:
        """Return the import spec of a module that `moved.txt` mentions, or None for any other module."""
        if not name.startswith(self._prefix):
            return None
        is_old = name in self._modules or name in self._packages or bool(self.new_module(name))
        if not is_old and name not in self._changes:
            return None
        spec = PathFinder.find_spec(name, path, target)
        # A spec without a loader is a folder without `__init__.py`. Git leaves one behind if it holds a `__pycache__`.
        if spec is None or spec.loader is None:
            return ModuleSpec(name, self, is_package=name in self._packages) if is_old else None
        if name in self._modules or name in self._changes:
            self._extend(spec.loader)
        return spec

    def _extend(self, loader: Loader) -> None:
        """Patch a module's loader, so that the old names are added to the module when it is imported."""
        execute: Callable[[ModuleType], None] = loader.exec_module

        def exec_module(module: ModuleType) -> None:
            if module.__name__ in self._modules:
                self.exec_module(module)
            execute(module)
            _apply_changes(module, self._changes.get(module.__name__, {}))

        loader.exec_module = exec_module  # type: ignore[method-assign]

    def exec_module(self, module: ModuleType) -> None:
        """Make a module resolve each moved name at its new location, and list it for `dir` and `import *`."""
        old = module.__name__
        new = self.new_module(old)

        def names() -> list[str]:
            moved = [entry.partition(":")[2] for entry in self.table if entry.startswith(f"{old}:")]
            inherited = dir(importlib.import_module(new)) if new else []
            old_names = [name for name in [*moved, *inherited] if name.isidentifier() and not name.startswith("__")]
            return sorted({*vars(module), *old_names})

        def find(name: str) -> Any:
            if name == "__all__":
                return [each for each in names() if not each.startswith("_")]
            module_name, _, new_name = self.table.get(f"{old}:{name}", new).partition(":")
            if not module_name or name.startswith("__"):
                raise AttributeError(f"module {old!r} has no attribute {name!r}")
            value = getattr(importlib.import_module(module_name), new_name or name)
            _warn(f"{old}.{name} has moved to {module_name}.{new_name or name}")
            return value

        vars(module).update(__getattr__=find, __dir__=names)

    def get_code(self, name: str) -> CodeType | None:
        """Return the code of a moved module, so that `python -m OLD_NAME` runs it."""
        spec = find_spec(new) if (new := self.new_module(name)) else None
        code: CodeType | None = getattr(spec.loader, "get_code", lambda _: None)(spec.name) if spec else None
        return code


def _is_import_path(old: str) -> bool:
    """Return whether a `moved.txt` entry is for a module or a top-level name, not a class member or a signature."""
    name = old.partition(":")[2]
    return "." not in name and "(" not in name


class _Alias:
    """A descriptor that forwards the old name of a method, property or field to the new one."""

    def __init__(self, owner: type, old: str, new: str) -> None:
        self._owner, self._old, self._new = owner, old, new
        self._message = f"{owner.__name__}.{old} was renamed to {owner.__name__}.{new}"

    def __get__(self, instance: object, cls: type) -> Any:
        if _defining_class(cls, self._old) is not self._owner and self._new in vars(self._owner):
            # Here, a subclass's override has called the old name through `super()`.
            # Use the base class's attribute directly, because a normal lookup would call the override again.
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
    """Return the first class in the method resolution order of `cls` that defines any of `names`."""
    return next(base for base in cls.__mro__ if not vars(base).keys().isdisjoint(names))


def _apply_changes(module: ModuleType, lines: dict[str, str]) -> None:  # noqa: C901
    """Add backward-compatible member names, keyword arguments and signatures to a module's classes and functions."""
    members: dict[str, dict[str, str]] = {}
    keywords: dict[str, dict[str, str]] = {}
    # Adapters for options objects come first, because the other adapters call with the parameters that these accept.
    for entry, new in sorted(lines.items(), key=lambda line: "," not in line[0]):
        path, is_call, keyword = entry.removesuffix(")").partition("(")
        name, _, member = path.partition(".")
        if name not in vars(module):
            raise ImportError(f"moved.txt lists {module.__name__}:{entry}, but {name} does not exist. Update the line.")
        if "," in keyword:
            _wrap(module, path, _with_options, (keyword.split(","), new))
        elif keyword and ":" in new:
            _wrap(module, path, _with_converter, (keyword, new))
        elif keyword:
            keywords.setdefault(path, {})[keyword] = new
        elif is_call:
            _wrap(module, path, _with_adapter, new)
        elif ":" in new:
            setattr(getattr(module, name), member, _computed_attribute(path, new))
        else:
            members.setdefault(name, {})[member] = new
            if new in getattr(module, name).__annotations__:
                keywords.setdefault(name, {})[member] = new
    for path, renames in keywords.items():
        _wrap(module, path, _with_old_keywords, renames)
    for name, renames in members.items():
        _add_aliases(getattr(module, name), renames)


def _wrap(module: ModuleType, path: str, wrapper: Callable[[_Function, str, Any], _Function], detail: Any) -> None:
    """Apply `wrapper` to the function, method, class constructor or step callback at `path` in `module`."""
    class_name, _, attribute = path.rpartition(".")
    owner = getattr(module, class_name) if class_name else module
    target = getattr(owner, attribute)
    if isinstance(target, type):
        owner, attribute = target, "__new__" if issubclass(target, tuple) else "__init__"
    elif hasattr(target, "function"):
        owner, attribute = target, "function"
    method = inspect.getattr_static(owner, attribute)
    if isinstance(method, classmethod):
        setattr(owner, attribute, classmethod(wrapper(method.__func__, path, detail)))
    else:
        setattr(owner, attribute, wrapper(getattr(owner, attribute), path, detail))


def _computed_attribute(name: str, getter: str) -> property:
    """Return a property that computes a removed attribute by calling the function at the import path `getter`."""

    def get(instance: object) -> Any:
        _warn(f"{name} is deprecated")
        return _resolve(getter)(instance)

    return property(get)


def _add_aliases(cls: Any, renames: dict[str, str]) -> None:
    """Add aliases for the old names of renamed members to a class, and to its existing and future subclasses."""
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
    """Make both the old and the new name of a renamed class member resolve to a subclass's or mixin's override."""
    for old, new in renames.items():
        defined = vars(_defining_class(cls, old, new))
        if old in defined and not isinstance(defined[old], _Alias):
            if new in defined:
                # The override under the old name is ignored. Report that as a RuntimeWarning, so that users see it.
                _warn(f"{cls.__name__} defines both {old} and its new name {new}: only {new} is used", RuntimeWarning)
                continue
            _warn(f"{cls.__name__} overrides {old}, which was renamed to {new}")
            setattr(cls, new, defined[old])
        if new in vars(cls):
            setattr(cls, old, _Alias(cls, old, new))
    for subclass in cls.__subclasses__():
        _link_overrides(subclass, renames)


def _with_old_keywords(function: _Function, name: str, renames: dict[str, str]) -> _Function:
    """Wrap a function so that it also accepts the old names of its keyword arguments.

    If a call passes an argument under both names, the old name takes precedence. The reason is that
    `dataclasses.replace` always adds the field's current value under the new name.
    """

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        for old in renames:
            if old in keywords:
                _warn(f"{name}({old}=) was renamed to {name}({renames[old]}=)")
                keywords[renames[old]] = keywords.pop(old)
        return function(*arguments, **keywords)

    return call


def _with_converter(function: _Function, name: str, change: tuple[str, str]) -> _Function:
    """Wrap a function so that one argument is converted. `change` is the parameter's name and the converter's path."""
    parameter, converter = change

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        position = list(_signature(function).parameters).index(parameter)
        if parameter in keywords:
            keywords[parameter] = _resolve(converter)(keywords[parameter])
        elif position < len(arguments):
            arguments = (*arguments[:position], _resolve(converter)(arguments[position]), *arguments[position + 1 :])
        return function(*arguments, **keywords)

    return call


def _with_options(function: _Function, name: str, change: tuple[list[str], str]) -> _Function:
    """Wrap a function that takes an options object. `change` has its released parameters and the adapter's path."""
    parameters, adapter = change

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        # Each released signature requires at least two arguments.
        passes_object = len(arguments) + len(keywords) == 1
        if passes_object:
            return function(*arguments, **keywords)
        return _resolve(adapter)(function, parameters, *arguments, **keywords)

    return call


def _with_adapter(function: _Function, name: str, adapter_path: str) -> _Function:
    """Wrap a function so that calls with its old signature go through an adapter.

    The adapter's parameters are the current function, followed by the parameters of the old signature.
    """

    @wraps(function)
    def call(*arguments: Any, **keywords: Any) -> Any:
        adapter = _resolve(adapter_path)
        if not _accepts(adapter, function, *arguments, **keywords):
            return function(*arguments, **keywords)
        if not _accepts(function, *arguments, **keywords):
            _warn(f"{name} has a new signature; this call is converted by {adapter_path}")
        return adapter(function, *arguments, **keywords)

    return call


_resolve = cache(resolve_name)
_signature = cache(inspect.signature)


def _accepts(function: _Function, /, *arguments: Any, **keywords: Any) -> bool:
    try:
        _signature(function).bind(*arguments, **keywords)
    except TypeError:
        return False
    return True


def _warn(message: str, category: type[Warning] = DeprecationWarning) -> None:
    """Issue a warning that points at the line that used the old name."""
    level, frame = 1, sys._getframe()
    while frame.f_back is not None:
        module = frame.f_globals.get("__name__", "")
        if module != __name__ and module.partition(".")[0] not in ("abc", "dataclasses", "importlib"):
            break
        # Do not count importlib's bootstrap frames, because `warnings.warn` skips them when it applies `stacklevel`.
        level += "importlib._bootstrap" not in frame.f_code.co_filename
        frame = frame.f_back
    warnings.warn(message, category, stacklevel=level)


def install(package: str, file: str) -> None:
    """Install the import hook for a package. The package calls this once, with its `__name__` and `__file__`."""
    sys.meta_path.insert(0, MovedModules(package, Path(file).with_name("moved.txt")))
