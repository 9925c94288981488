"""Checks all source modules for import cycles, including imports for types and imports inside functions."""

from graphlib import CycleError, TopologicalSorter

import grimp
import pytest

from tests.help import PACKAGES


def test_no_module_is_part_of_an_import_cycle():
    graph = grimp.build_graph(*PACKAGES, exclude_type_checking_imports=False, cache_dir=None)
    importers = {module: graph.find_modules_that_directly_import(module) for module in graph.modules}
    try:
        TopologicalSorter(importers).prepare()
    except CycleError as error:
        _, cycle = error.args
        pytest.fail(f"Import cycle: {' -> '.join(cycle)}. Move the shared code to a module that imports none of these.")
