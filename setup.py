"""Compiles the modules that have a ``.pxd`` file. pyproject.toml has all other settings.

Without a C compiler, they run as ordinary Python, which is much slower. ``TIPHYS_COMPILE=always`` makes a compiler
necessary, and ``never`` builds a wheel for any platform.
"""

import os
import sys

from Cython.Build import cythonize
from setuptools import Extension, setup

MODULES = (
    "steps.backups.dump_format.row_parser",
    "steps.backups.dumping.json_paths",
    "steps.clients.mysql.binlog.event_loops",
    "steps.core.byte_map",
)
DIRECTIVES = {
    "boundscheck": True,
    "wraparound": False,
    "initializedcheck": False,
    "cdivision": True,
    "infer_types": True,
    "annotation_typing": False,
    "show_performance_hints": False,
}


def extensions() -> list[Extension]:
    """Return the modules to compile."""
    mode = os.environ.get("TIPHYS_COMPILE")
    # The C types hold GTID numbers and times in a Py_ssize_t, and copy integers in the protocol's byte order.
    is_supported = sys.maxsize > 2**32 and sys.byteorder == "little"
    if mode == "never" or not is_supported:
        return []
    sources = [Extension(name, [f"{name.replace('.', '/')}.py"], extra_compile_args=["-O3", "-g0"]) for name in MODULES]
    compiled = cythonize(sources, compiler_directives=DIRECTIVES, build_dir="build/c", quiet=True)
    for extension in compiled:
        extension.optional = mode != "always"
    return compiled


setup(ext_modules=extensions(), options={"build_ext": {"parallel": os.cpu_count()}})
