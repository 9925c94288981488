"""Includes the manifests in the built package, so that `tiphys install` works without a checkout."""

import shutil
from pathlib import Path

from setuptools import setup
from setuptools.command.build_py import build_py

MANIFESTS = Path(__file__).parent / "manifests"


class WithManifests(build_py):
    """Builds the package with a copy of manifests/ in tiphys/manifests/."""

    def run(self) -> None:
        """Build the package and copy the manifests into it, unless this is an editable install."""
        super().run()
        # Skip the copy if the manifests folder is missing, as it is when the step image is built.
        if not self.editable_mode and MANIFESTS.is_dir():
            shutil.copytree(MANIFESTS, Path(self.build_lib) / "tiphys" / "manifests", dirs_exist_ok=True)


setup(cmdclass={"build_py": WithManifests})
