"""Tests of the comparison of a dump with the space on its target."""

import json
import re

import pytest

from steps.backups.loading import indexes
from steps.clients.kube.api import ExecResult
from steps.clients.kube.quantities import quantity
from steps.cluster.model.client import Kube
from steps.cluster.model.labels import SCRATCH_LABEL
from steps.core.errors import Refused
from steps.runbooks.restore import space
from steps.runbooks.restore.find_backup import find_backup
from steps.runbooks.restore.step import restore
from tests.help.backups.binlogs import sql
from tests.help.runbooks.restore_shop import LOAD, shop, step, stop

__all__ = ["shop"]
pytestmark = pytest.mark.variation
KIB = 1024
GIB = 2**30
REPLACE = ("backup=latest", "replace=true", "parallel=1")


class Disk:
    """The file system that `df` reports in each server's container."""

    size = GIB
    free = GIB

    def execute(self, *_, **__):
        header = "Filesystem 1024-blocks Used Available Capacity Mounted on"
        blocks = (self.size // KIB, (self.size - self.free) // KIB, self.free // KIB)
        return ExecResult(0, f"{header}\n/dev/data {' '.join(map(str, blocks))} 1% /\n", "")


@pytest.fixture
def disk(shop, monkeypatch):
    """The server's disk. The newest backup has 200 kB of rows, which compress to about half."""
    shop.commit("CREATE TABLE app.big (id INT PRIMARY KEY, k INT, v TEXT, KEY (k))")
    shop.commit(f"INSERT INTO app.big VALUES {', '.join(f'({n}, {n}, HEX(RANDOM_BYTES(1000)))' for n in range(100))}")
    shop.back_up()
    created = Disk()
    monkeypatch.setattr(space, "_SMALL_DUMP_BYTES", 50_000)
    monkeypatch.setattr(Kube, "execute", created.execute)
    return created


def warnings(capsys):
    events = map(json.loads, capsys.readouterr().err.splitlines())
    return [each["message"] for each in events if each["event"] == "warning-given"]


def test_full_disk_is_refused_until_it_has_the_advised_size(shop, disk, capsys):
    disk.free = 20 * KIB
    before = shop.executed()
    for dry_run in ("true", "false"):
        with pytest.raises(Refused, match=r"has 20\.0 KiB free") as refusal:
            step(restore, shop, *REPLACE, f"dry-run={dry_run}")
    assert shop.executed() == before
    (advice,) = refusal.value.advice
    assert (advice.runbook, advice.parameters["cluster"]) == ("resize-storage", shop.name)
    growth = quantity(advice.parameters["storage"]) - disk.size
    disk.size += growth
    disk.free += growth
    assert step(restore, shop, *REPLACE).verdict == "complete"
    assert warnings(capsys) == []


def test_doubtful_fit_is_only_a_warning(shop, disk, capsys):
    disk.free = 100 * KIB
    assert f"Warning: {shop.name}-0 has 100.0 KiB free" in step(restore, shop, *REPLACE, "dry-run=true").plan
    assert step(restore, shop, *REPLACE).verdict == "complete"
    (warning,) = warnings(capsys)
    assert "storage=2Gi" in warning


def test_exceeded_claim_on_a_larger_disk_is_only_a_warning(shop, disk, kube, monkeypatch, capsys):
    spec = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Mi"}}}
    kube.create("persistentvolumeclaims", {"metadata": {"name": shop.name}, "spec": spec})
    monkeypatch.setattr("steps.cluster.state.facts.read_volumes._claim", lambda _: shop.name)
    assert step(restore, shop, *REPLACE).verdict == "complete"
    (warning,) = warnings(capsys)
    assert "has 0 B free" in warning


def test_restore_that_has_begun_is_not_refused(shop, disk, monkeypatch):
    stop(shop, LOAD, "replace=true")
    disk.free = 0
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-2")
    assert step(restore, shop, *REPLACE).verdict == "complete"
    monkeypatch.setenv("TIPHYS_WORKFLOW", "restore-1")
    assert step(restore, shop, *REPLACE).verdict == "complete", "a retry of the run that has the record"


def test_refused_recovery_records_nothing(shop, disk, monkeypatch):
    shop.commit("INSERT INTO app.t VALUES (3)")
    shop.catch_up()
    plan = shop.plan()
    monkeypatch.setattr("steps.runbooks.restore.choice.find_plan", lambda *_, **__: plan)
    shop.commit("DROP SCHEMA app")
    disk.free = 0
    with pytest.raises(Refused, match="has 0 B free"):
        step(restore, shop, "backup=latest", "until=latest")
    assert sql(shop.primary, "SHOW SCHEMAS LIKE 'tiphys'") == []


def test_scratch_cluster_is_not_checked(shop, disk, kube):
    kube.patch_cluster(shop.name, {"metadata": {"labels": {SCRATCH_LABEL: "run"}}})
    disk.free = 0
    assert step(restore, shop, *REPLACE).verdict == "complete"


def test_plan_names_the_tables_whose_indexes_cannot_be_sorted(shop, disk, monkeypatch):
    monkeypatch.setattr(indexes, "MAX_BYTES", 1000)
    monkeypatch.setitem(indexes.DeferredIndexes.__init__.__kwdefaults__, "smallest", 1000)
    assert "Warning" not in step(restore, shop, *REPLACE, "dry-run=true").plan
    disk.free = GIB // 5
    assert "too small to sort the indexes of app.big," in step(restore, shop, *REPLACE, "dry-run=true").plan


def test_small_new_cluster_gets_a_warning_with_a_size_that_is_enough(shop, disk, monkeypatch, capsys):
    def size_warnings(*options):
        step(find_backup, shop, "cluster=new", f"from-cluster={shop.name}", "backup=latest", "dry-run=true", *options)
        return [each for each in warnings(capsys) if "storage=" in each]

    assert size_warnings() == []
    monkeypatch.setattr(space, "_EXPANSION", 100_000)
    (warning,) = size_warnings()
    assert "new gets 5Gi" in warning
    assert size_warnings(re.search(r"storage=\w+", warning)[0]) == []
