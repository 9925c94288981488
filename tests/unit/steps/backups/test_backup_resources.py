"""Tests of the memory that a backup chooses."""

from types import SimpleNamespace

import pytest

from steps.backups.dumping.memory import plan_memory
from steps.core import own_pod
from steps.runbooks.backup.step import default_memory


def memory_in_pod(monkeypatch, parallel, limit):
    for variable in own_pod.VARIABLES.values():
        monkeypatch.setenv(variable, "own")
    executor = {"name": "wait", "resources": {"limits": {"memory": "64Mi"}}}
    main = {"name": "main", "resources": {"limits": {"memory": limit} if limit else {}}}
    pods = {"own": {"spec": {"containers": [executor, main]}}}
    return default_memory(SimpleNamespace(get=lambda _, name: pods[name]), parallel)


@pytest.mark.parametrize("limit", ["2Gi", None])
def test_default_memory_allows_all_connections(monkeypatch, limit):
    for parallel in range(1, 33):
        budget = plan_memory(memory_in_pod(monkeypatch, parallel, limit), parallel)
        assert budget.readers == parallel
        assert budget.part_bytes >= plan_memory(256, 4).part_bytes


@pytest.mark.parametrize(("limit", "expected"), [("512Mi", 384), ("1G", 715), ("300Mi", 256)])
def test_default_memory_stays_below_the_limit_of_the_pod(monkeypatch, limit, expected):
    assert memory_in_pod(monkeypatch, 32, limit) == expected
