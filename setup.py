"""Adds the manifests to the package and compiles the modules that have a ``.pxd`` file.

pyproject.toml has all other settings. With the manifests, `tiphys install` works without a checkout.

Without a C compiler, the modules run as ordinary Python, which is much slower. ``TIPHYS_COMPILE=always`` makes a
compiler necessary, and ``never`` builds a wheel for any platform.
"""

import os
import shutil
import sys
from pathlib import Path

from Cython.Build import cythonize
from setuptools import Extension, setup
from setuptools.command.build_py import build_py

MANIFESTS = Path(__file__).parent / "manifests"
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


class WithManifests(build_py):
    """Builds the package with a copy of manifests/ in tiphys/manifests/."""

    def run(self) -> None:
        """Build the package and copy the manifests into it, unless this is an editable install."""
        super().run()
        # Skip the copy if the manifests folder is missing, as it is when the step image is built.
        if not self.editable_mode and MANIFESTS.is_dir():
            shutil.copytree(MANIFESTS, Path(self.build_lib) / "tiphys" / "manifests", dirs_exist_ok=True)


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


setup(
    cmdclass={"build_py": WithManifests}, ext_modules=extensions(), options={"build_ext": {"parallel": os.cpu_count()}}
)
