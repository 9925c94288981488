"""Tests of how checks and commands show a mirror, and read it."""

import json
import os
import shlex
import subprocess
import sys
from contextlib import closing
from datetime import UTC, datetime, timedelta
from pathlib import Path

import pytest
from click.testing import CliRunner

from steps.backups.catalog.leases import read_lease
from steps.backups.mirror.checks import judge_mirrors
from steps.backups.mirror.location import Location
from steps.backups.mirror.status import MirrorStatus, read_statuses
from steps.clients.kube.workflows import arguments_of
from steps.cluster.model.resource import Cluster
from steps.core.caveats import take_caveats
from steps.core.errors import FoundCritical
from steps.core.submission import submit
from steps.orchestration.schedules.mirrors import mirror_verification
from steps.runbooks.check_cluster.step import check_cluster
from tests.help.backups.server import clear_bucket
from tests.help.local.apiserver import object_of
from tests.help.s3.pieces import GeneratedArchive
from tests.help.s3.second_bucket import secret_values
from tests.help.waiting import eventually
from tiphys.cli import cli
from workflows import verify_backup


@pytest.fixture
def tiphys(site, kube, tmp_path, monkeypatch):
    def run(*words):
        result = CliRunner().invoke(cli, words, catch_exceptions=False)
        assert result.exit_code == 0, result.output
        print(result.stdout)
        return result.stdout

    monkeypatch.setenv("STEP_OUTPUTS", str(tmp_path))
    kube.create("secrets", object_of("Secret", "tiphys-s3", stringData=secret_values(os.environ)))
    yield run
    kube.delete("secrets", "tiphys-s3")


def check():
    return check_cluster.function("tiphys", "shop", "critical", False)


@pytest.mark.parametrize("direction", ["from_bucket"])
def test_site_without_the_cluster_shows_the_recoverable_time(site, tiphys):
    backup = site.back_up()
    site.made.add(2)
    site.mirror()
    until = f"can recover up to {site.made.last.newest:%Y-%m-%dT%H:%M:%SZ}"
    assert until in check().summary and check().health == "ok"
    for words in (["clusters"], ["clusters", "shop"]):
        assert until in " ".join(tiphys(*words).split())
    site.source.put(f"backups/{backup}/rows.zst", b"changed")
    for run in (site.mirror, check):
        with pytest.raises(FoundCritical, match="differs from its copy"):
            run()
    assert json.loads(tiphys("clusters", "--json"))["clusters"][0]["health"]["status"] == "critical"


@pytest.mark.variation
def test_pushed_mirror_does_not_make_a_lost_cluster_healthy(site, tiphys):
    site.back_up()
    site.mirror()
    with pytest.raises(FoundCritical, match="no InnoDBCluster shop"):
        check()
    assert json.loads(tiphys("clusters", "--json"))["clusters"][0]["health"]["status"] == "missing"


@pytest.mark.variation
@pytest.mark.parametrize("direction", ["from_bucket"])
def test_pulled_mirror_does_not_hide_a_lost_cluster_of_the_same_name(site, tiphys):
    site.back_up()
    site.mirror()
    GeneratedArchive(site.copy.root(site.copy.name), None, cluster="shop", days=1).back_up(0)
    with pytest.raises(FoundCritical, match="no InnoDBCluster shop"):
        check()
    assert json.loads(tiphys("clusters", "--json"))["clusters"][0]["health"]["status"] == "missing"


def test_verdict_is_not_stored_beside_the_backups_of_another_namespace(site):
    own = site.source
    for home, is_beside in (("tiphys", True), ("neighbor", False)):
        location = Location(home, from_namespace="tiphys")
        assert (location.verdict_store(own, location.within(own)) is own) == is_beside


@pytest.mark.parametrize("direction", ["to_bucket", "from_bucket"])
@pytest.mark.variation
def test_commands_read_the_mirror_and_print_its_location(site, tiphys):
    site.made.keyring = None
    backup = site.back_up()
    site.made.add(2)
    site.mirror()
    newer = site.back_up()
    location = Location("tiphys", site.parameters.get("to_bucket"), "tiphys")
    options = ["-c", "shop", *(f"--{name}={value}" for name, value in location.parameters.items())]
    listing = tiphys("backups", "list", *options)
    assert backup in listing and newer not in listing
    assert site.made.archive.history.name in tiphys("binlogs", "status", *options)
    commands = [
        line.partition("tiphys submit ")[2] for line in tiphys("backups", "show", "latest", *options).splitlines()
    ]
    assert len(list(filter(None, commands))) == 2
    for runbook, *words in map(shlex.split, filter(None, commands)):
        parameters = dict(word.split("=") for word in words if "=" in word) | {"cluster": "shop"}
        assert location.parameters.items() <= submit(runbook, "", **parameters).parameters.items()


def test_reader_sends_no_write_to_another_bucket(site):
    with closing(Location("tiphys", site.parameters["to_bucket"]).open()) as other, read_lease(other, "backup"):
        assert any("pruning could delete" in each.reason for each in take_caveats())
    assert {each.method for each in site.proxy.requests} == {"GET"}


@pytest.mark.variation
def test_following_mirror_copies_what_is_written_later(site):
    written = site.contents(site.source)
    clear_bucket(site.source)
    options = ["--namespace=tiphys", "--cluster=shop", "--follow=true", f"--to-bucket={site.parameters['to_bucket']}"]
    with subprocess.Popen([str(Path(sys.executable).with_name("step")), "mirror-backups", *options]) as step:
        try:
            [status] = eventually(lambda: read_statuses(site.source, "tiphys", "shop"), "the status", 120).values()
            assert "has no backup or binlog archive" in status.error
            for key in reversed(written):
                site.source.put(key, written[key])
            backup = site.back_up()
            site.made.add(2)
            eventually(lambda: site.listed() == [backup], "the backup", 120)
            eventually(lambda: site.check_restorable() == site.made.last.newest, "the binlogs", 120)
        finally:
            step.terminate()
    assert step.returncode == 75


@pytest.mark.parametrize(
    ("silent", "behind", "error", "severity"),
    [
        (0, 4, "", "ok"),
        (6, 4, "", "warning"),
        (0, 6, "", "warning"),
        (0, 0, "full", "warning"),
        (0, 400, "", "critical"),
    ],
)
def test_only_a_declared_mirror_must_be_current(silent, behind, error, severity):
    now = datetime.now(UTC)
    times = {"written": now - timedelta(minutes=silent), "until": now - timedelta(minutes=behind)}
    statuses = {"to-b": MirrorStatus(name="to-b", max_lag_seconds=300, error=error, **times)}
    assert [each.severity for each in judge_mirrors(statuses, "to-b", now)] == [severity]
    assert [each.severity for each in judge_mirrors(statuses, "to-c", now)] == ["warning", "ok"]


@pytest.mark.parametrize(
    ("declared", "expected"),
    [
        ("to-bucket=b", None),
        ("to-bucket=b verify-weekly=yes", {"from-bucket": "b", "from-namespace": "here"}),
        ("from-bucket=a from-namespace=there verify-weekly=true", {"from-bucket": "", "from-namespace": "there"}),
    ],
)
def test_weekly_verification_reads_the_copy(declared, expected):
    annotations = {"tiphys.dev/mirror-backups": declared, "tiphys.dev/verify-backup": "compare=source"}
    cluster = Cluster(metadata={"name": "shop", "namespace": "here", "annotations": annotations})
    run = mirror_verification(verify_backup.build().to_dict(), cluster, "20261227")
    assert (run and arguments_of(run)) == (expected and {"cluster": "shop", **expected})
