"""Tests of the local operator's version checks, and of choosing the MySQL installation for an image tag."""

import json
from dataclasses import replace
from pathlib import Path

import pytest

from tests.help.local.operator import cluster
from tiphys.local.containers import images
from tiphys.local.innodbcluster import names
from tiphys.local.innodbcluster.spec import InvalidSpec, parse
from tiphys.local.mysql import packages as mysql_packages
from tiphys.local.mysql import versions as mysql_versions
from tiphys.local.mysql.installation import MySQLUnavailable
from tiphys.local.mysql.versions import TESTED, choose, default_version, installed
from tiphys.local.operator.versions import unsupported_reason, with_version
from tiphys.local.process.launch import LaunchError


@pytest.mark.parametrize(
    ("tag", "runs", "note"),
    [
        ("9.7.4", "9.7.4", ""),
        ("9.7.3", "9.7.4", "running 9.7.4 from the same release series instead"),
        ("9.7.9", "9.7.4", "community-server:9.7.9 is not installed"),
        ("8.4.6", "8.4.6", ""),
        ("8.4.1", "8.4.6", "8.4.6"),
    ],
)
def test_tag_runs_its_version_or_another_patch_release_with_a_note(tag: str, runs: str, note: str) -> None:
    known = [replace(mysql_packages.ensure(), version=version) for version in ("9.7.4", "8.4.5", "8.4.6")]
    chosen = choose(f"{names.SERVER_IMAGE}:{tag}", known)
    assert chosen.mysql.version == runs
    assert note in chosen.note and bool(chosen.note) == bool(note)


@pytest.mark.parametrize("tag", ["9.6.0", "10.0.0", "latest", "9.7"])
def test_tag_of_another_series_fails_and_lists_the_installed_versions(tag: str) -> None:
    known = [replace(mysql_packages.ensure(), version=version) for version in ("9.7.4", "8.4.5")]
    with pytest.raises(MySQLUnavailable, match=rf"image .*:{tag} is not available.*installed: 8\.4\.5, 9\.7\.4"):
        choose(f"{names.SERVER_IMAGE}:{tag}", known)


def test_a_version_put_into_the_folder_is_found(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    found = mysql_packages.ensure()
    monkeypatch.setenv(mysql_versions.FOLDER, str(tmp_path))
    (tmp_path / "9.9.1/bin").mkdir(parents=True)
    (tmp_path / "9.9.1/bin/mysqld").write_text("")
    (tmp_path / "notes").mkdir()
    assert [mysql.version for mysql in installed()] == [*(each.version for each in mysql_packages.provided()), "9.9.1"]
    assert default_version() == found.version
    (tmp_path / "9.9.2").mkdir()
    with pytest.raises(MySQLUnavailable, match=r"9\.9\.2 contains neither usr/sbin/mysqld"):
        installed()


def test_a_container_of_a_missing_version_cannot_pull_its_image(tmp_path: Path) -> None:
    container = {"name": "mysql", "image": f"{names.SERVER_IMAGE}:10.0.0", "args": ["mysqld"]}
    with pytest.raises(LaunchError, match="no release of MySQL 10.0 is installed") as caught:
        images.launch(container, {"metadata": {"name": "demo-0", "uid": "u"}}, {}, tmp_path)
    assert caught.value.reason == "ErrImagePull"


def test_versions_outside_the_supported_range_are_rejected() -> None:
    assert unsupported_reason("9.7.4") == unsupported_reason("8.4.0") == ""
    assert "n.n.n" in unsupported_reason("latest")
    newest = ".".join([*max(installed(), key=lambda mysql: mysql.version).version.split(".")[:2], "99"])
    for version in ("8.0.26", "99.0.0"):
        assert unsupported_reason(version) == f"version {version} must be between 8.0.27 and {newest}"


def test_unsupported_version_invalidates_only_a_new_cluster() -> None:
    refused = cluster("99.0.0")
    with pytest.raises(InvalidSpec, match=r"version 99\.0\.0 must be between"):
        with_version(parse(refused), refused)
    running = cluster("99.0.0", annotations={names.ANNOTATION_SPEC: json.dumps({"version": "9.7.4"})})
    assert with_version(parse(running), running).version == "99.0.0", "apply_version_change reports the refusal"


def test_cluster_without_a_version_keeps_its_original_version() -> None:
    bare = cluster("")
    assert with_version(parse(bare), bare).version == default_version()
    noted = cluster("", annotations={names.ANNOTATION_SPEC: json.dumps({"version": "9.7.1"})})
    assert with_version(parse(noted), noted).version == "9.7.1"
    assert parse(bare).version == TESTED
