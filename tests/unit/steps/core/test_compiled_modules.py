"""Tests of the compiled modules as a group, and of the dictionary that they share."""

import shutil
from importlib import import_module
from pathlib import Path
from random import Random

import pytest

from steps.core import byte_map, compiled
from tests.help import PROJECT
from tests.help.uncompiled import uncompiled

SOURCES = [path.with_suffix(".py") for path in sorted(PROJECT.glob("steps/**/*.pxd")) if path.stem != "buffers"]


@pytest.mark.skipif(not shutil.which("gcc"), reason="there is no C compiler")
@pytest.mark.parametrize("source", SOURCES, ids=lambda path: path.stem)
def test_tests_run_the_compiled_form_of_the_current_source(source):
    loaded = Path(import_module(".".join(source.relative_to(PROJECT).with_suffix("").parts)).__file__)
    assert loaded.suffix == ".so", "see the errors of: TIPHYS_COMPILE=always python setup.py build_ext --inplace"
    assert loaded.stat().st_mtime >= max(source.stat().st_mtime, source.with_suffix(".pxd").stat().st_mtime), (
        "make setup"
    )


@pytest.mark.parametrize("module", [byte_map, uncompiled(byte_map)], ids=["compiled", "uncompiled"])
def test_byte_map_behaves_like_a_dictionary(module):
    random, tested, oracle = Random(0), module.ByteMap(), {}
    for value in range(1500):
        key, tag = bytes(random.choices(b"ab\0", k=random.randrange(7))), random.choice([0, 1, 2**40])
        assert tested.get(b"<" + key + b">", 1, 1 + len(key), tag) == oracle.get((key, tag), -1)
        tested.put(key, tag, value)
        oracle[key, tag] = value
    with pytest.raises(IndexError):
        tested.get(b"short", 0, 6, 0)


def test_every_compiled_module_is_checked():
    assert [PROJECT / f"{name.replace('.', '/')}.py" for name in compiled.MODULES] == SOURCES
