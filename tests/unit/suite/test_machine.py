"""Tests that a run gets no more workers than the memory can hold."""

import pytest

from tests.help.suite.machine import GIB, Layout, layout_for, usable_gib


def test_suites_overlap_only_if_the_memory_holds_both():
    assert layout_for(2, 22) == Layout(1, 2, 4, overlap=True, files_in_memory=True)
    assert layout_for(16, 7.4) == Layout(4, 1, 2, overlap=False, files_in_memory=False)


@pytest.mark.parametrize(
    ("entry", "file"), [("0::/ci/job", "ci/memory.max"), ("4:memory:/ci/job", "memory/ci/memory.limit_in_bytes")]
)
def test_limit_of_a_parent_cgroup_counts(tmp_path, entry, file):
    files = {"proc/meminfo": "MemAvailable: 64000000 kB", "proc/self/cgroup": entry, f"sys/fs/cgroup/{file}": 8 * GIB}
    for name, content in files.items():
        (tmp_path / name).parent.mkdir(parents=True, exist_ok=True)
        (tmp_path / name).write_text(f"{content}\n")
    assert usable_gib(tmp_path) == 8
