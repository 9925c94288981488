"""Checks the `tiphys` program itself."""

from collections.abc import Iterator

from steps.core import compiled
from tiphys.doctor.findings import WARNING, Finding


def check() -> Iterator[Finding]:
    """Report uncompiled loops. The step image always has them compiled."""
    if not compiled.is_compiled():
        yield Finding("compiled-loops", WARNING, compiled.SLOWNESS, (compiled.REMEDY,))
