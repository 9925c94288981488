"""The manifests of a released version must not change."""

from pathlib import Path

import pytest

from tests.help.released_manifests import PROJECT, RECORDS, ReleaseError, check_unchanged, record, verify

MANIFEST = "manifests/base/backup.yaml"


def write(project: Path, name: str, text: str) -> None:
    (project / name).parent.mkdir(parents=True, exist_ok=True)
    (project / name).write_text(text)


def set_version(project: Path, version: str) -> None:
    write(project, "pyproject.toml", f'[project]\nversion = "{version}"\n')


@pytest.fixture
def released(tmp_path: Path) -> Path:
    """A project at version 1.0.0, with the digest of its manifests recorded as released."""
    set_version(tmp_path, "1.0.0")
    write(tmp_path, MANIFEST, "args: [--cluster]\n")
    write(tmp_path, RECORDS, "# A comment.\n")
    record(tmp_path)
    return tmp_path


def test_project_manifests_are_unchanged_if_the_version_is_released() -> None:
    check_unchanged(PROJECT)


@pytest.mark.parametrize("name", [MANIFEST, "manifests/overlays/new/patch.yaml"])
def test_changed_or_added_manifest_fails_with_a_released_version(released: Path, name: str) -> None:
    verify(released)
    write(released, name, "args: [--new]\n")
    for action in (check_unchanged, verify, record):
        with pytest.raises(ReleaseError, match="changed since version 1.0.0 was released. Set a new version"):
            action(released)


def test_renamed_manifest_fails_with_a_released_version(released: Path) -> None:
    (released / MANIFEST).rename(released / "manifests/base/other.yaml")
    with pytest.raises(ReleaseError, match="have changed"):
        check_unchanged(released)


def test_new_version_may_change_manifests_but_must_be_recorded_before_its_release(released: Path) -> None:
    set_version(released, "1.1.0")
    write(released, MANIFEST, "args: [--new]\n")
    check_unchanged(released)
    with pytest.raises(ReleaseError, match="Version 1.1.0 is not in"):
        verify(released)
    record(released)
    verify(released)


def test_recording_twice_adds_one_line(released: Path) -> None:
    record(released)
    assert (released / RECORDS).read_text().count("1.0.0 ") == 1
