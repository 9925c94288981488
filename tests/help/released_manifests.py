"""Records a digest of each release's manifests, so that they cannot change while the version stays the same.

The manifests refer to the step image by version. If they changed after a release without a new version, they would
still run the released image, which may lack the commands and options that they need.

    python3 tests/help/released_manifests.py record    before tagging: record the current version
    python3 tests/help/released_manifests.py verify    fail unless it is recorded and the manifests match

Only the standard library is used, so the release workflow can run this file without installing anything.
"""

import argparse
import hashlib
import sys
import tomllib
from pathlib import Path

PROJECT = Path(__file__).parents[2]
RECORDS = "tests/data/released-manifests.txt"


class ReleaseError(Exception):
    """The manifests do not match the digest recorded for this version, or no digest is recorded."""


def current_version(project: Path) -> str:
    return str(tomllib.loads((project / "pyproject.toml").read_text(encoding="utf-8"))["project"]["version"])


def digest(project: Path) -> str:
    """Return a SHA-256 digest of the paths and contents of all YAML files under manifests/."""
    files = {path.relative_to(project).as_posix(): path for path in project.glob("manifests/**/*.yaml")}
    total = hashlib.sha256()
    for name, path in sorted(files.items()):
        total.update(f"{name}\0{path.read_text(encoding='utf-8')}\0".encode())
    return total.hexdigest()


def recorded_digests(project: Path) -> set[str]:
    """Return the digests recorded for the current version. The set is empty if that version is unreleased."""
    version = current_version(project)
    rows = (line.split() for line in (project / RECORDS).read_text(encoding="utf-8").splitlines())
    return {row[1] for row in rows if row[:1] == [version]}


def check_unchanged(project: Path) -> None:
    """Raise ReleaseError if the current version is released and its manifests have changed."""
    recorded = recorded_digests(project)
    if recorded and digest(project) not in recorded:
        raise ReleaseError(
            f"The manifests have changed since version {current_version(project)} was released. Set a new version in "
            f"pyproject.toml, reinstall the package, and run `make render`. If the version has not been tagged yet, "
            f"delete its line from {RECORDS} instead."
        )


def record(project: Path) -> None:
    """Append the current version and the digest of its manifests to `RECORDS`, unless the version is already there."""
    check_unchanged(project)
    if not recorded_digests(project):
        with (project / RECORDS).open("a", encoding="utf-8") as file:
            file.write(f"{current_version(project)} {digest(project)}\n")


def verify(project: Path) -> None:
    """Raise ReleaseError unless the digest recorded for the current version matches the current manifests."""
    if not recorded_digests(project):
        raise ReleaseError(
            f"Version {current_version(project)} is not in {RECORDS}. Run "
            "`python3 tests/help/released_manifests.py record`, commit the result, and tag that commit."
        )
    check_unchanged(project)


def main() -> None:
    actions = {"record": record, "verify": verify}
    parser = argparse.ArgumentParser(description=__doc__, formatter_class=argparse.RawDescriptionHelpFormatter)
    parser.add_argument("action", choices=actions)
    try:
        actions[parser.parse_args().action](PROJECT)
    except ReleaseError as error:
        sys.exit(str(error))


if __name__ == "__main__":
    main()
